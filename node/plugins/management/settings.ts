/**
 * Declares the settings of the management API over HTTP. The names are those of RabbitMQ 3.13.
 */
import { family, type Setting, scalar } from '../../config/setting.ts';
import { managementListenerSettings } from '../../config/settings/http.ts';
import { boolean, byteSize, filledText, integer, port, type ValueType } from '../../config/values.ts';

const pathPrefix: ValueType<string> = {
  expected: 'a path (/rabbitmq), or nothing',
  parse: (text) => (/^[\w.~@+=,/-]*$/.test(text) ? `/${text}/`.replace(/\/+/g, '/').slice(0, -1) : null),
};

const headerValue: ValueType<string> = {
  expected: 'printable ASCII characters',
  parse: (text) => (/^[\t -~]*$/.test(text) ? text : null),
};

function header(key: string, name: string, defaultText: string): Setting<string | null> {
  const doc = `Value of the header \`${name}\` in all responses of the management API.`;
  return scalar({ key, type: headerValue, default: null, defaultText, doc });
}

export const managementSettings = {
  managementPort: scalar({
    key: 'management.tcp.port',
    type: port,
    default: null,
    defaultText: '15672',
    aliases: ['management.listener.port'],
    doc: 'Port of the management API. If a port that is set here is taken, the node does not start. If only the default port is taken, the node logs a warning and starts without the API.',
  }),
  managementInterface: scalar({
    key: 'management.tcp.ip',
    type: filledText,
    default: null,
    defaultText: 'all interfaces',
    aliases: ['management.listener.ip'],
    doc: 'Address on which the management API accepts connections.',
  }),
  ...managementListenerSettings,
  managementPathPrefix: scalar({
    key: 'management.path_prefix',
    type: pathPrefix,
    default: '',
    defaultText: 'none',
    doc: 'Prefix of all paths of the management API, for example `/rabbitmq` behind a reverse proxy that does not remove it.',
  }),
  managementBodyBytesMax: scalar({
    key: 'management.http.max_body_size',
    type: byteSize,
    default: 10_000_000,
    unit: 'bytes',
    doc: 'Maximum size of a request body, such as uploaded definitions. A larger one is refused with status 413.',
  }),
  loginSessionMinutes: scalar({
    key: 'management.login_session_timeout',
    type: integer(1, 2 ** 31 - 1),
    default: 480,
    unit: 'minutes',
    doc: 'Time without input from the user after which a [session of the web UI](../operating/web-login.md#sessions) ends.',
  }),
  rabbitmqUiDir: scalar({
    key: 'management.rabbitmq_ui_dir',
    type: filledText,
    default: null,
    doc: "Folder with the files of [RabbitMQ's web UI](../operating/web-ui.md#rabbitmqs-web-ui), which the node then serves instead of its own.",
  }),
  areOperatorPoliciesLocked: scalar({
    key: 'management.restrictions.operator_policy_changes.disabled',
    type: boolean,
    default: false,
    doc: 'Whether the management API [refuses](management-api.md#restrictions) to set and delete operator policies.',
  }),
  areQuorumReplicasLocked: scalar({
    key: 'management.restrictions.quorum_queue_replica_operations.disabled',
    type: boolean,
    default: false,
    doc: 'Whether the management API [refuses](management-api.md#restrictions) to add and remove members of quorum queues.',
  }),
  managementCorsOrigins: family<readonly string[]>({
    key: 'management.cors.allow_origins.*',
    prefix: 'management.cors.allow_origins',
    suffixes: null,
    empty: [],
    default: [],
    defaultText: 'none',
    expected: 'an origin (https://tools.example.com), or *',
    doc: 'Other sites whose pages may [use the management API](http-listeners.md#browsers). Each key adds one.',
    add: (origins, _suffix, text) =>
      text === 'none' || text === '' ? origins : [...origins, text.toLowerCase().replace(/\/$/, '')],
  }),
  managementCorsSeconds: scalar({
    key: 'management.cors.max_age',
    type: integer(0, 2 ** 31 - 1),
    default: 1800,
    unit: 'seconds',
    doc: 'Time for which a browser may cache the answer to a CORS preflight request.',
  }),
  managementCsp: header('management.csp.policy', 'Content-Security-Policy', 'only what the response needs'),
  managementHsts: header('management.hsts.policy', 'Strict-Transport-Security', 'not sent'),
  managementContentTypeOptions: header('management.headers.content_type_options', 'X-Content-Type-Options', 'nosniff'),
  managementFrameOptions: header('management.headers.frame_options', 'X-Frame-Options', 'DENY'),
  managementXssProtection: header('management.headers.xss_protection', 'X-XSS-Protection', 'not sent'),
};
