/**
 * Declares the settings of the node itself: name, data, cookie. Keys that begin with `warren.` are
 * our own, the others are RabbitMQ's.
 */
import { hostList } from '../hosts.ts';
import { scalar } from '../setting.ts';
import { boolean, byteSize, filledText, integer, nodeName, secret, type ValueType } from '../values.ts';
import { pluginEntries } from './third-parties.ts';

const scrubRate: ValueType<number> = {
  expected: 'a size of at least 64KiB, such as 8MiB',
  parse: (value) => {
    const bytes = byteSize.parse(value);
    return bytes !== null && bytes >= 64 * 1024 ? bytes : null;
  },
};

export const nodeSettings = {
  nodeName: scalar({
    key: 'warren.node_name',
    type: nodeName,
    default: null,
    defaultText: 'rabbit@ and the short host name at the first start',
    environment: 'RABBITMQ_NODENAME',
    flag: '--node-name',
    doc: 'Name of this node, as clients and tools see it. In a cluster, the part after `@` must be the host at which other nodes reach this node.',
  }),
  clusterName: scalar({
    key: 'cluster_name',
    type: filledText,
    default: null,
    defaultText: 'the name of the node that creates the cluster',
    doc: 'Name of the cluster, as clients see it. It is used when the cluster is created; later changes of this setting have no effect.',
  }),
  dataDir: scalar({
    key: 'warren.data_dir',
    type: filledText,
    default: './data',
    flag: '--data-dir',
    doc: 'Directory for all persistent data.',
  }),
  pluginsDir: scalar({
    key: 'warren.plugins_dir',
    type: filledText,
    default: '/opt/warren/plugins',
    environment: 'RABBITMQ_PLUGINS_DIR',
    doc: 'Directories with the plugins of third parties, separated as in PATH.',
  }),
  pluginEntries,
  outboundAllow: scalar({
    key: 'warren.outbound.allow',
    type: hostList,
    default: [],
    defaultText: 'none',
    doc: 'The hosts that clients may name in the arguments of an exchange, for [outgoing connections](../operating/plugins.md#outgoing-connections).',
  }),
  pidFile: scalar({
    key: 'warren.pid_file',
    type: filledText,
    default: null,
    environment: 'RABBITMQ_PID_FILE',
    doc: 'File to which the process writes its id when it starts, for `warrenctl wait`. It is removed at the stop.',
  }),
  isEphemeral: scalar({
    key: 'warren.ephemeral',
    type: boolean,
    default: false,
    flag: '--ephemeral',
    doc: 'Keeps all data in memory only. Everything is lost when the process ends.',
  }),
  acceptDamage: scalar({
    key: 'warren.accept_damage',
    type: boolean,
    default: false,
    flag: '--accept-damage',
    doc: 'Lets the node start although persistent data is damaged or missing. The affected data is dropped. Use it for a single start, by hand. See [durability.md](../operating/durability.md).',
  }),
  scrubIntervalHours: scalar({
    key: 'warren.scrub.interval',
    type: integer(0, 8760),
    default: 168,
    unit: 'hours',
    doc: 'Time between two [checks of all stored data](../operating/durability.md#scrub). With 0, only `warrenctl scrub` starts one.',
  }),
  scrubBytesPerSecond: scalar({
    key: 'warren.scrub.rate',
    type: scrubRate,
    default: 8 * 1024 * 1024,
    defaultText: '8MiB',
    doc: 'Maximum amount of data that a scrub reads per second.',
  }),
  secondaryCookie: scalar({
    key: 'warren.secondary_cookie',
    type: secret,
    default: null,
    environment: 'WARREN_SECONDARY_COOKIE',
    doc: 'A second cookie that this node accepts from other nodes and from warrenctl, while you [rotate the cookie](../operating/runbook.md#rotate-the-cookie).',
  }),
  secondaryCookieFile: scalar({
    key: 'warren.secondary_cookie_file',
    type: filledText,
    default: null,
    doc: 'File with the second cookie (mode 0600). It takes precedence over `warren.secondary_cookie`.',
  }),
  cookieFile: scalar({
    key: 'warren.cookie_file',
    type: filledText,
    default: null,
    defaultText: '.erlang.cookie in the data directory',
    flag: '--cookie-file',
    doc: 'File with the secret that all nodes of a cluster and warrenctl share. Only its owner may have access to it (mode 0600). The default file is created if it does not exist.',
  }),
  cookie: scalar({
    key: 'warren.cookie',
    type: secret,
    default: null,
    environment: 'RABBITMQ_ERLANG_COOKIE',
    doc: 'The shared secret itself. Not used if `warren.cookie_file` is set.',
  }),
};
