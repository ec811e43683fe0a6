/**
 * Checks that a value from the log is a command: every field exists and has the right type. `apply` relies on
 * this. A command of a later version gets a reply instead of stopping the node.
 */
import { isObject } from '../../proto/base/json.ts';

/**
 * Type of a field. `int` is a safe integer, `table` an AMQP field table, `any` any JSON value. `?` means that
 * the field may be absent, `|null` that it may be null.
 */
type Kind =
  | 'text'
  | 'text|null'
  | 'text?'
  | 'int'
  | 'int|null'
  | 'int?'
  | 'flag'
  | 'flag?'
  | 'texts'
  | 'texts?'
  | 'tags?'
  | 'table'
  | 'object'
  | 'any'
  | 'commands'
  | Shape;
type Shape = ObjectShape | Choice | ListShape;
interface ObjectShape {
  readonly fields: Readonly<Record<string, Kind>>;
  readonly isNullable?: true;
  /** True if commands of earlier releases lack this field. */
  readonly isOptional?: true;
  /** True if each of the fields may be absent. */
  readonly isPartial?: true;
}
/** A list of objects. */
type ListShape = { readonly itemFields: Readonly<Record<string, Kind>>; readonly isOptional?: true };
type Choice = { readonly oneOf: readonly string[] };

const OWNER: ObjectShape = {
  fields: { nodeId: 'text', incarnation: 'int', connectionId: 'text|null' },
  isNullable: true,
};
const NODE: Shape = {
  fields: {
    nodeId: 'text',
    name: 'text',
    kind: { oneOf: ['disc', 'ram'] },
    incarnation: 'int',
    version: 'text',
    startToken: 'text?',
    port: 'int?',
    tags: 'tags?',
    drain: { fields: { since: 'int', isLeaving: 'flag' }, isOptional: true },
  },
};
const VHOST: ObjectShape = {
  fields: {
    name: 'text',
    description: 'text',
    tags: 'texts',
    defaultQueueType: 'text|null',
    isTracing: 'flag',
    maxConnections: 'int',
    maxQueues: 'int',
    isProtected: 'flag?',
  },
};
const USER: ObjectShape = {
  fields: {
    name: 'text',
    passwordHash: 'text',
    hashingAlgorithm: 'text',
    tags: 'texts',
    maxConnections: 'int',
    maxChannels: 'int',
  },
};
const SESSION: Shape = { fields: { id: 'text', user: 'text', expiresAtMs: 'int', version: 'int', sealed: 'text' } };
const MQTT_WILL: Shape = {
  fields: {
    user: 'text',
    topic: 'text',
    qos: 'int',
    isRetain: 'flag',
    delaySeconds: 'int',
    properties: 'text',
    payload: 'text',
  },
  isNullable: true,
};
const MQTT_SESSION: Shape = {
  fields: {
    vhost: 'text',
    clientId: 'text',
    version: 'int',
    owner: { fields: OWNER.fields },
    disconnectedAtMs: 'int|null',
    expirySeconds: 'int|null',
    will: MQTT_WILL,
    sharedQueues: 'texts',
    hasLostSubscriptions: 'flag?',
  },
};
const PERMISSION: Shape = { fields: { user: 'text', vhost: 'text', configure: 'text', write: 'text', read: 'text' } };
const TOPIC_PERMISSION: Shape = {
  fields: { user: 'text', vhost: 'text', exchange: 'text', write: 'text', read: 'text' },
};
const EXCHANGE: Shape = {
  fields: {
    vhost: 'text',
    name: 'text',
    type: 'text',
    isDurable: 'flag',
    isAutoDelete: 'flag',
    isInternal: 'flag',
    arguments: 'table',
    user: 'text',
  },
};
const QUEUE: Shape = {
  fields: {
    vhost: 'text',
    name: 'text',
    type: { oneOf: ['classic', 'quorum', 'stream'] },
    isDurable: 'flag',
    isExclusive: 'flag',
    isAutoDelete: 'flag',
    arguments: 'table',
    user: 'text',
    owner: OWNER,
    exchange: 'text?',
  },
};
const BINDING: Shape = {
  fields: {
    vhost: 'text',
    source: 'text',
    destinationKind: { oneOf: ['queue', 'exchange'] },
    destination: 'text',
    routingKey: 'text',
    arguments: 'table',
    user: 'text',
  },
};
const POLICY: Shape = {
  fields: {
    vhost: 'text',
    name: 'text',
    pattern: 'text',
    applyTo: 'text',
    definition: 'object',
    priority: 'int',
    ttlSinceMs: 'int?',
  },
};
const QUEUE_REF: Shape = { fields: { vhost: 'text', name: 'text', id: 'int' } };
const PROMOTE_ON_FAILURE: Choice = { oneOf: ['when-synced', 'always'] };
const PLACEMENT: Shape = {
  fields: { replicas: 'texts', minInSync: 'int', promoteOnFailure: PROMOTE_ON_FAILURE },
  isNullable: true,
  isOptional: true,
};
const PUT_MODE: Choice = { oneOf: ['create', 'put'] };
const PARAMETER: Shape = { fields: { component: 'text', vhost: 'text', name: 'text', value: 'any', user: 'text?' } };

const COMMANDS: ReadonlyMap<string, Readonly<Record<string, Kind>>> = new Map<string, Readonly<Record<string, Kind>>>([
  ['found-cluster', { clusterId: 'text', name: 'text', defaults: 'commands' }],
  [
    'register-node',
    {
      node: NODE,
      starts: { itemFields: { incarnation: 'int', token: 'text' }, isOptional: true },
      featureLevel: 'int?',
    },
  ],
  ['node-down', { nodeId: 'text', incarnation: 'int' }],
  ['node-up', { nodeId: 'text', incarnation: 'int' }],
  ['end-life', { nodeId: 'text', incarnation: 'int' }],
  ['revive-node', { nodeId: 'text', incarnation: 'int' }],
  ['tag-node', { nodeId: 'text', incarnation: 'int', tags: 'tags?' }],
  ['drain-node', { nodeId: 'text', incarnation: 'int', isLeaving: 'flag' }],
  ['remove-node', { nodeId: 'text', isReplaced: 'flag?' }],
  ['put-vhost', { vhost: VHOST, mode: PUT_MODE }],
  ['change-vhost', { name: 'text', changes: partOf(VHOST) }],
  ['delete-vhost', { name: 'text' }],
  ['put-user', { user: USER, mode: PUT_MODE }],
  ['change-user', { name: 'text', changes: partOf(USER) }],
  ['delete-user', { name: 'text' }],
  ['put-permission', { permission: PERMISSION }],
  ['delete-permission', { user: 'text', vhost: 'text' }],
  ['put-topic-permission', { permission: TOPIC_PERMISSION }],
  ['delete-topic-permission', { user: 'text', vhost: 'text', exchange: 'text|null' }],
  ['declare-exchange', { exchange: EXCHANGE }],
  ['delete-exchange', { vhost: 'text', name: 'text', ifUnused: 'flag' }],
  ['declare-queue', { queue: QUEUE, nodeId: 'text', placement: PLACEMENT }],
  [
    'alter-in-sync',
    {
      queue: QUEUE_REF,
      epoch: 'int',
      version: 'int',
      inSync: 'texts',
      marked: 'texts',
      added: { itemFields: { nodeId: 'text', incarnation: 'int', assignment: 'int' } },
    },
  ],
  [
    'set-replicas',
    {
      queue: QUEUE_REF,
      version: 'int',
      replicas: 'texts',
      minInSync: 'int',
      promoteOnFailure: PROMOTE_ON_FAILURE,
      size: 'int?',
      move: { fields: { from: 'text', to: 'text' }, isNullable: true, isOptional: true },
    },
  ],
  ['move-leader', { queue: QUEUE_REF, epoch: 'int', version: 'int', to: 'text' }],
  [
    'promote-replica',
    {
      queue: QUEUE_REF,
      epoch: 'int',
      version: 'int',
      to: 'text',
      incarnation: 'int',
      uncompared: 'texts?',
      isSyncOpen: 'flag?',
    },
  ],
  ['report-damage', { queue: QUEUE_REF, epoch: 'int', version: 'int', nodeId: 'text' }],
  ['dismiss-loss', { queue: QUEUE_REF, epoch: 'int' }],
  ['pause-queue', { queue: QUEUE_REF, isPaused: 'flag' }],
  ['delete-queue', { vhost: 'text', name: 'text', id: 'int|null' }],
  ['end-connection', { nodeId: 'text', connectionId: 'text' }],
  ['declare-binding', { binding: BINDING }],
  ['delete-binding', { binding: BINDING }],
  ['put-policy', { policy: POLICY, isOperator: 'flag' }],
  ['delete-policy', { vhost: 'text', name: 'text', isOperator: 'flag' }],
  ['put-parameter', { parameter: PARAMETER }],
  ['delete-parameter', { component: 'text', vhost: 'text', name: 'text' }],
  ['open-session', { session: SESSION, nowMs: 'int' }],
  ['renew-session', { session: SESSION }],
  ['end-sessions', { ids: 'texts' }],
  ['put-mqtt-session', { session: MQTT_SESSION }],
  ['end-mqtt-session', { vhost: 'text', clientId: 'text', version: 'int' }],
  [
    'assign-tasks',
    { nodeId: 'text', incarnation: 'int', released: { itemFields: { key: 'text', epoch: 'int' } }, claimed: 'texts' },
  ],
  ['set-cluster-name', { name: 'text' }],
  ['raise-feature-level', { level: 'int' }],
  ['batch-part', { batchId: 'text', part: 'int', commands: 'commands' }],
  ['batch-commit', { batchId: 'text', parts: 'int' }],
  ['batch-abort', { batchId: 'text' }],
  ['batch', { commands: 'commands' }],
  ['each', { commands: 'commands' }],
]);

function partOf({ fields }: ObjectShape): ObjectShape {
  return { fields, isPartial: true };
}

/** Maximum nesting of commands. Batches cannot contain batches, so only invalid input reaches it. */
const DEPTH_MAX = 100;

/** Returns null if `value` is a command, otherwise a description of the problem. */
export function whatIsWrong(value: unknown): string | null {
  return wrongCommand(value, 0);
}

function wrongCommand(value: unknown, depth: number): string | null {
  if (!isObject(value)) return `expected a command, got ${describe(value)}`;
  const type = value.type;
  const fields = typeof type === 'string' ? COMMANDS.get(type) : undefined;
  if (fields === undefined) return `unknown command ${describe(type)}`;
  const wrong = wrongFields(value, fields, depth);
  return wrong === null ? null : `${String(type)}.${wrong}`;
}

// The path to a wrong field is built only after an error was found, because every applied command is checked
// here.

/** Returns null, or the name of an invalid field and its problem. */
function wrongFields(
  value: Readonly<Record<string, unknown>>,
  fields: Readonly<Record<string, Kind>>,
  depth: number,
): string | null {
  for (const name in fields) {
    const wrong = wrongValue(value[name], fields[name]!, depth);
    if (wrong !== null) return name + wrong;
  }
  return null;
}

/** Returns null, or the rest of the path to the invalid value, followed by ': ' and the problem. */
function wrongValue(value: unknown, kind: Kind, depth: number): string | null {
  if (typeof kind === 'string') {
    if (kind === 'commands') return wrongCommands(value, depth);
    return isOfKind(value, kind, depth) ? null : `: expected ${kind}, got ${describe(value)}`;
  }
  if ('oneOf' in kind) {
    const isKnown = typeof value === 'string' && kind.oneOf.includes(value);
    return isKnown ? null : `: expected one of ${kind.oneOf.join(', ')}, got ${describe(value)}`;
  }
  if (value === undefined && kind.isOptional === true) return null;
  if ('itemFields' in kind) return wrongItems(value, kind, depth);
  if (value === null && kind.isNullable === true) return null;
  if (!isObject(value)) return `: expected an object, got ${describe(value)}`;
  const fields = kind.isPartial === true ? fieldsIn(value, kind.fields) : kind.fields;
  const wrong = wrongFields(value, fields, depth);
  return wrong === null ? null : `.${wrong}`;
}

function fieldsIn(value: object, fields: ObjectShape['fields']): ObjectShape['fields'] {
  return Object.fromEntries(Object.entries(fields).filter(([name]) => Object.hasOwn(value, name)));
}

function wrongItems(value: unknown, { itemFields }: ListShape, depth: number): string | null {
  if (!Array.isArray(value)) return `: expected a list, got ${describe(value)}`;
  for (const [i, item] of value.entries()) {
    const wrong = wrongValue(item, { fields: itemFields }, depth);
    if (wrong !== null) return `[${i}]${wrong}`;
  }
  return null;
}

function wrongCommands(value: unknown, depth: number): string | null {
  if (!Array.isArray(value)) return `: expected a list of commands, got ${describe(value)}`;
  if (depth >= DEPTH_MAX) return `: lists of commands are nested more than ${DEPTH_MAX} deep`;
  for (const [i, command] of value.entries()) {
    const wrong = wrongCommand(command, depth + 1);
    if (wrong !== null) return `[${i}]: ${wrong}`;
  }
  return null;
}

function isOfKind(value: unknown, kind: Exclude<Kind, Shape | 'commands'>, depth: number): boolean {
  switch (kind) {
    case 'text':
      return typeof value === 'string';
    case 'text|null':
      return value === null || typeof value === 'string';
    case 'text?':
      return value === undefined || typeof value === 'string';
    case 'int':
      return Number.isSafeInteger(value);
    case 'int|null':
      return value === null || Number.isSafeInteger(value);
    case 'int?':
      return value === undefined || Number.isSafeInteger(value);
    case 'flag':
      return typeof value === 'boolean';
    case 'flag?':
      return value === undefined || typeof value === 'boolean';
    case 'texts?':
      return value === undefined || isOfKind(value, 'texts', depth);
    case 'texts':
      return Array.isArray(value) && value.every((item) => typeof item === 'string');
    case 'tags?':
      return value === undefined || (isObject(value) && isOfKind(Object.values(value), 'texts', depth));
    case 'table':
      return isFieldTable(value, depth);
    case 'object':
      return isObject(value);
    case 'any':
      return value !== undefined;
  }
}

function isFieldTable(value: unknown, depth: number): boolean {
  return Array.isArray(value) && value.every((entry) => isTableEntry(entry, depth + 1));
}

function isTableEntry(entry: unknown, depth: number): boolean {
  return Array.isArray(entry) && entry.length === 2 && typeof entry[0] === 'string' && isFieldValue(entry[1], depth);
}

function isFieldValue(value: unknown, depth: number): boolean {
  if (!isObject(value) || depth > DEPTH_MAX) return false;
  switch (value.t) {
    case 't':
      return typeof value.v === 'boolean';
    case 'b':
    case 'B':
    case 's':
    case 'u':
    case 'I':
    case 'i':
    case 'd':
    case 'f':
      return typeof value.v === 'number';
    case 'l':
    case 'T':
      return typeof value.v === 'number' || typeof value.v === 'string';
    case 'D':
      return typeof value.v === 'number' && typeof value.scale === 'number';
    case 'S':
    case 'x':
      return typeof value.v === 'string';
    case 'A':
      return Array.isArray(value.v) && value.v.every((item) => isFieldValue(item, depth + 1));
    case 'F':
      return isFieldTable(value.v, depth);
    case 'V':
      return true;
    default:
      return false;
  }
}

function describe(value: unknown): string {
  if (typeof value === 'string') return `'${value.slice(0, 60)}'`;
  if (typeof value === 'object' && value !== null) return Array.isArray(value) ? 'a list' : 'an object';
  return String(value);
}
