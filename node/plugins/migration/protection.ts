/**
 * The findings of `migrate check` about the old broker's nodes, and about protection that no definition carries. Pure.
 *
 * Limits, permissions, topic permissions, operator policies and the protection from deletion are copied (items.ts).
 */

import type { MetadataView } from '../../../cluster/metadata-client.ts';
import type { ResolvedConfig } from '../../config/config.ts';
import { isTlsUrl, type Service } from './failover.ts';
import type { Definitions } from './items.ts';
import type { Listener, Member } from './nodes.ts';
import type { Access } from './plan.ts';
import { type Finding, findingOf } from './review.ts';

const LABELS = { api: 'management', amqp: 'AMQP', mqtt: 'MQTT', stomp: 'STOMP', stream: 'streams' } as const;
const CLIENT_PROTOCOLS = ['amqp', 'mqtt', 'stomp'] as const;
/** The listeners without TLS, each with its counterpart. */
const SECURED = {
  amqp: 'amqp/ssl',
  mqtt: 'mqtt/ssl',
  stomp: 'stomp/ssl',
  stream: 'stream/ssl',
  http: 'https',
  'http/web-mqtt': 'https/web-mqtt',
  'http/web-stomp': 'https/web-stomp',
};

export interface OldBroker {
  readonly all: Definitions;
  readonly members: readonly Member[];
  readonly listeners: readonly Listener[];
}

/** The node that runs the check stands for all nodes of Warren. */
export interface Warren {
  readonly view: MetadataView;
  readonly settings: Pick<
    ResolvedConfig['values'],
    'authBackends' | 'loopbackUsers' | 'tlsOptions' | 'trustStoreDirectory'
  >;
  readonly listeners: readonly { readonly protocol: string; readonly interface: string }[];
}

export function findingsOfNodes({ members }: OldBroker, { targets, streamPort }: Access): readonly Finding[] {
  const isUsed = { api: true, ...targets, stream: streamPort };
  const services = (Object.keys(LABELS) as Service[]).filter((service) => isUsed[service] !== null);
  const unreached = members.flatMap(({ name, running }) => {
    const known = targets.nodes?.find((node) => node.name === name);
    const missing = services.filter((service) => known?.[service] === undefined).map((service) => LABELS[service]);
    return running === false ? `${name} (down)` : missing.length > 0 ? `${name} (${missing.join(', ')})` : [];
  });
  return findingOf(
    'differs',
    members.length > 1 ? unreached : [],
    'Warren does not reach these nodes, and cannot fail over to them. Without the management port of a node, its delayed messages are unknown, and migrate finish needs --force.',
    'Open the ports, and repeat migrate start. For a node with another address, repeat it with the URL of that node. A URL with localhost leads to other hosts only with TLS or --allow-plain-text.',
  );
}

export function findingsOfProtection(old: OldBroker, warren: Warren, { targets }: Access): readonly Finding[] {
  const { view, settings } = warren;
  const there = (protocol: string) => old.listeners.filter((it) => it.protocol === protocol);
  const here = (protocol: string) => warren.listeners.filter((it) => it.protocol === protocol);
  const isLocal = (address: string) => /^\[?(127\.|::1\]?$)/.test(address);
  const isOpenHere = (protocol: string) => here(protocol).some((it) => !isLocal(it.interface));
  const isOpenThere = (protocol: string) => there(protocol).some((it) => !isLocal(it.ip_address));
  const plain = CLIENT_PROTOCOLS.filter((it) => targets[it] !== null && !isTlsUrl(targets[it]));
  const hasTls = (protocol: string) => there(`${protocol}/ssl`).length + here(`${protocol}/ssl`).length > 0;
  const plugins = new Set(old.members.flatMap((member) => member.enabled_plugins ?? []));
  const backends = settings.authBackends.flatMap(({ authn, authz }) => [authn, authz]);
  const isMissing = (plugin: string): boolean => {
    if (plugin === 'rabbitmq_trust_store') return settings.trustStoreDirectory === null;
    const backend = /^rabbitmq_auth_backend_(.+)/.exec(plugin)?.[1];
    return backend !== undefined && !backends.includes(backend);
  };
  const users = new Set(old.all.users?.map(({ name }) => name));
  const vhosts = new Set(old.all.vhosts?.map(({ name }) => name));
  const granted = new Set(old.all.permissions?.map(({ user, vhost }) => JSON.stringify([user, vhost])));
  return [
    findingOf(
      'differs',
      old.listeners.length === 0 ? ['listeners'] : [],
      'The old broker has no statistics. So Warren cannot see its TLS ports, required client certificates and login plugins.',
      'Name its TLS ports with --amqp-url, --mqtt-url and --stomp-url, and compare its configuration with that of Warren.',
    ),
    findingOf(
      'differs',
      plain.filter(hasTls).map((protocol) => LABELS[protocol]),
      targets.refusesPlainText === true
        ? 'Warren reaches the old broker without TLS in these protocols. It refuses their TLS clients until the cutover.'
        : 'Warren relays the TLS clients of these protocols in plain text, with their passwords.',
      'Name a TLS port with --amqp-url, --mqtt-url or --stomp-url. --allow-plain-text accepts the risk.',
    ),
    findingOf(
      'differs',
      plain.includes('amqp') && hasTls('amqp') ? ['AMQP'] : [],
      'The cutover moves the messages without TLS.',
      "Name the old broker's TLS port with --amqp-url amqps://HOST, and add ?cacertfile=PATH for a private certificate.",
    ),
    findingOf(
      'differs',
      Object.entries(SECURED).flatMap(([open, secure]) =>
        there(open).length + there(secure).length > 0 && !isOpenThere(open) && isOpenHere(open) ? open : [],
      ),
      'Warren accepts these protocols from other hosts without TLS. The old broker requires TLS or a local client.',
      'Close these listeners of Warren, as with listeners.tcp = none, or bind them to the same addresses.',
    ),
    findingOf(
      'differs',
      settings.tlsOptions.isPeerVerified && settings.tlsOptions.isPeerCertRequired
        ? []
        : [...new Set(old.listeners.filter((it) => it.socket_opts?.fail_if_no_peer_cert).map((it) => it.protocol))],
      'These listeners of the old broker require a client certificate. Warren does not, and relays with its own one.',
      'Set ssl_options.verify = verify_peer and ssl_options.fail_if_no_peer_cert = true on Warren before the start.',
    ),
    findingOf(
      'differs',
      [...plugins].filter(isMissing),
      'The old broker has these plugins for logins and permissions. Warren is not set up for them, so their rules do not apply.',
      'Give Warren the same auth_backends, auth_* and trust_store settings.',
    ),
    findingOf(
      'differs',
      [
        ...[...view.rows('users')]
          .filter((it) => it.tags.length > 0 && !users.has(it.name))
          .map((it) => `user '${it.name}'`),
        ...[...view.rows('permissions')]
          .filter(({ user, vhost }) => vhosts.has(vhost) && !granted.has(JSON.stringify([user, vhost])))
          .map(({ user, vhost }) => `permission of '${user}' in '${vhost}'`),
      ],
      'Only Warren has these, and they give access to what moves.',
      'Delete those that you do not need, with warrenctl delete_user or clear_permissions.',
    ),
    findingOf(
      'differs',
      users.has('guest') && !settings.loopbackUsers.includes('guest') ? ["user 'guest'"] : [],
      "Warren lets this user log in from any host. RabbitMQ's default does not.",
      'Set loopback_users.guest = true on Warren, unless the old broker allows it too.',
    ),
    findingOf(
      'stays',
      ['loopback_users', 'auth_mechanisms', 'ssl_options', 'credential_validator', 'node-wide limits and defaults'],
      "The old broker's configuration files cannot be read out, and these settings in them protect it.",
      'Give Warren the same settings: it reads rabbitmq.conf. Also repeat the rules of your firewall.',
    ),
  ].flat();
}
