/** Translates the section `rabbitmq_email` of a classic file. Source: the README of gotthardp/rabbitmq-email. */
import type { ClassicSettings, Json } from '../../plugin-api/index.ts';

type Ignore = (part: string) => void;

/** Returns null for a key that keeps its name or has no effect. @throws Error if the value has the wrong form */
export function classic(key: string, value: Json, ignore: Ignore): ClassicSettings | null {
  switch (key) {
    case 'server_config':
      return serverSettings(listOf(value), ignore);
    case 'client_config':
      return relaySettings(value, ignore);
    case 'server_auth':
      return { server_auth: value === 'rabbitmq' || value };
    case 'email_filter':
      return value === false ? {} : null;
    case 'email_headers':
      return { email_headers: listOf(value).join(',') };
    case 'email_domains':
      return Object.fromEntries(pairsOf(value).map(([domain, to]) => [`${key}.${domain}`, resourceText(to)]));
    case 'email_queues': {
      const queues: Record<string, string> = {};
      for (const [queue, domain] of pairsOf(value)) {
        const name = `${key}.${domain}`;
        queues[name] = (name in queues ? `${queues[name]},` : '') + resourceText(queue);
      }
      return queues;
    }
    default:
      return null;
  }
}

/** @param list the options of one port, or a list of such lists */
function serverSettings(list: readonly Json[], ignore: Ignore): ClassicSettings {
  const ports = list.every((item) => listOf(item).every(Array.isArray)) ? list : [list];
  const settings: Record<string, Json | undefined> = {};
  for (const [index, options] of ports.entries()) {
    const { port = 2525, protocol = 'tcp', address, domain, ...others } = optionsOf(options);
    for (const name in others) ignore(name);
    settings[`listeners.${protocol}.${index + 1}`] = address === undefined ? port : `${ipText(address)}:${port}`;
    settings['server_name'] ??= domain;
  }
  const hasPlainPort = Object.keys(settings).some((key) => key.startsWith('listeners.tcp.'));
  return hasPlainPort ? settings : { ...settings, 'listeners.tcp': 'none' };
}

function relaySettings(options: Json, ignore: Ignore): ClassicSettings {
  const { relay, port, username, password, ssl, tls, auth, ...others } = optionsOf(options);
  for (const name in others) ignore(name);
  const login = auth === 'never' ? {} : { relay_user: username, relay_password: password };
  return { relay_host: relay, relay_port: port, relay_tls: ssl === true ? 'implicit' : tls, ...login };
}

function ipText(address: Json): string {
  const parts = listOf(address);
  return parts.length === 4 ? parts.join('.') : `[${parts.map((part) => Number(part).toString(16)).join(':')}]`;
}

function resourceText(vhostAndName: Json): string {
  return pairOf(vhostAndName)
    .map((part) => encodeURIComponent(String(part)))
    .join('/');
}

function optionsOf(value: Json): ClassicSettings {
  return Object.fromEntries(pairsOf(value));
}

function pairsOf(value: Json): readonly (readonly [Json, Json])[] {
  return listOf(value).map(pairOf);
}

function pairOf(value: Json): readonly [Json, Json] {
  if (Array.isArray(value) && value.length === 2) return [value[0], value[1]];
  throw new Error('expected tuples of two values');
}

function listOf(value: Json): readonly Json[] {
  if (Array.isArray(value)) return value;
  throw new Error('expected a list');
}
