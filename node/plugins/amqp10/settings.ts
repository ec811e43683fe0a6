/** Declares the settings of AMQP 1.0. Where RabbitMQ 4.2 has a setting, the name is the same. */
import type { PluginSettings } from '../../config/plugin-settings.ts';
import { Secret } from '../../config/secret.ts';
import { scalar, type ValuesOf } from '../../config/setting.ts';
import { webSocketSettings } from '../../config/settings/ports.ts';
import { LIMIT } from '../../config/unusable-values.ts';
import { boolean, integer, oneOf, secret, text } from '../../config/values.ts';
import type { FrontEndSettings } from '../../network/front-end-context.ts';

export const WEB_AMQP_PORTS = [15678, 15677] as const;

/** Returns the size of the largest frame up to and including `open`. */
export function loginFrameBytesMax({ initialFrameMax }: FrontEndSettings): number {
  return Math.max(initialFrameMax, 8192);
}

export const amqp10Settings = {
  isEnabled: scalar({
    key: 'amqp1_0.enabled',
    type: boolean,
    default: true,
    doc: 'Whether the ports of AMQP 0-9-1 also serve AMQP 1.0.',
  }),
  announcedVersion: scalar({
    key: 'amqp1_0.announced_version',
    type: oneOf('4.0.0', '4.1.0', '4.2.0'),
    default: '4.2.0' as const,
    doc: "The `version` in `open`. RabbitMQ's clients choose their features by it: property filters and token renewal from 4.1.0 on, SQL filters and direct reply-to from 4.2.0 on.",
  }),
  anonymousUser: scalar({
    key: 'anonymous_login_user',
    type: text,
    default: 'guest',
    doc: 'User of AMQP 1.0 clients that log in with `ANONYMOUS`. With `none`, that mechanism is not offered.',
  }),
  anonymousPass: scalar({
    key: 'anonymous_login_pass',
    type: { ...secret, expected: 'a string', parse: (value) => new Secret(value) },
    default: new Secret('guest'),
    defaultText: 'guest',
    doc: 'Password of `anonymous_login_user`.',
  }),
  sessionsMax: scalar({
    key: 'session_max_per_connection',
    type: integer(1, 65_536),
    default: 128,
    doc: 'Sessions of one connection. Each also counts as a channel in the limits of users and nodes.',
  }),
  linksMax: scalar({
    key: 'link_max_per_session',
    type: integer(1, 2 ** 32),
    default: 256,
    doc: 'Links of one session.',
  }),
  linkCredit: scalar({
    key: 'max_link_credit',
    type: integer(1, 65_536),
    default: 1000,
    doc: 'Credit that a publisher gets. It is renewed when half is used, unless this many messages are unconfirmed.',
  }),
  incomingWindow: scalar({
    key: 'max_incoming_window',
    type: integer(1, 1_000_000),
    default: 4000,
    doc: 'Transfer frames that a client may send on a session. The window is renewed when half is used.',
  }),
  isV1Permitted: scalar({
    key: 'deprecated_features.permit.amqp_address_v1',
    type: boolean,
    default: true,
    doc: 'Allows the addresses of RabbitMQ 3, such as a bare queue name.',
  }),
};

export const webAmqpPorts = webSocketSettings('web_amqp', ...WEB_AMQP_PORTS);

export type Amqp10Settings = ValuesOf<typeof amqp10Settings>;

export const settings: PluginSettings = {
  title: 'AMQP 1.0',
  declared: [amqp10Settings, webAmqpPorts],
  ignored: [{ reason: 'AMQP 1.0 follows RabbitMQ 4, which does not use it', patterns: ['amqp1_0.**'] }],
  tolerated: [[/^session_max_per_connection$/, LIMIT]],
  rabbitmqKeys: `
amqp1_0.: convert_amqp091_headers_to_app_props convert_app_props_to_amqp091_headers default_user default_vhost
amqp1_0.: protocol_strict_mode
`,
};
