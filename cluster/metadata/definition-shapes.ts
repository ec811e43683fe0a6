/**
 * The shapes of the rows that commands contain. The compiler compares each one with its type in `definitions.ts`,
 * which also explains the fields.
 */
import type * as rows from './definitions.ts';
import {
  anyObject,
  anyValue,
  changesOf,
  type FieldsOf,
  flag,
  int,
  nullable,
  oneOf,
  optional,
  recordOf,
  table,
  tags,
  text,
  texts,
  unchecked,
} from './shape.ts';

export const NODE = recordOf<rows.NodeDefinition>({
  nodeId: text,
  name: text,
  kind: oneOf('disc', 'ram'),
  incarnation: int,
  version: text,
  startToken: optional(text),
  port: optional(int),
  tags: optional(tags),
  drain: optional(recordOf<rows.NodeDrain>({ since: int, isLeaving: flag })),
  isUp: unchecked(),
  hasEnded: unchecked(),
  joinedAt: unchecked(),
});

const VHOST_FIELDS: FieldsOf<rows.VhostDefinition> = {
  name: text,
  description: text,
  tags: texts,
  defaultQueueType: nullable(text),
  isTracing: flag,
  maxConnections: int,
  maxQueues: int,
  isProtected: optional(flag),
};
export const VHOST = recordOf<rows.VhostDefinition>(VHOST_FIELDS);
export const VHOST_CHANGES = changesOf<rows.VhostDefinition>(VHOST_FIELDS);

const USER_FIELDS: FieldsOf<rows.UserDefinition> = {
  name: text,
  passwordHash: text,
  hashingAlgorithm: text,
  tags: texts,
  maxConnections: int,
  maxChannels: int,
};
export const USER = recordOf<rows.UserDefinition>(USER_FIELDS);
export const USER_CHANGES = changesOf<rows.UserDefinition>(USER_FIELDS);

export const PERMISSION = recordOf<rows.PermissionDefinition>({
  user: text,
  vhost: text,
  configure: text,
  write: text,
  read: text,
});

export const TOPIC_PERMISSION = recordOf<rows.TopicPermissionDefinition>({
  user: text,
  vhost: text,
  exchange: text,
  write: text,
  read: text,
});

export const EXCHANGE = recordOf<rows.ExchangeDefinition>({
  vhost: text,
  name: text,
  type: text,
  isDurable: flag,
  isAutoDelete: flag,
  isInternal: flag,
  arguments: table,
  user: text,
});

const OWNER = recordOf<rows.Owner>({ nodeId: text, incarnation: int, connectionId: nullable(text) });

export const QUEUE = recordOf<rows.QueueDefinition>({
  vhost: text,
  name: text,
  type: oneOf('classic', 'quorum', 'stream'),
  isDurable: flag,
  isExclusive: flag,
  isAutoDelete: flag,
  arguments: table,
  user: text,
  owner: nullable(OWNER),
  exchange: optional(text),
  id: unchecked(),
  leader: unchecked(),
  epoch: unchecked(),
  replication: unchecked(),
  hasAddedType: unchecked(),
  isPaused: unchecked(),
  groups: unchecked(),
});

export const OWN_GROUP = recordOf<rows.OwnGroup>({
  key: text,
  rate: optional(int),
  concurrency: optional(int),
  'max-length': optional(int),
  paused: optional(flag),
});

export const REPLICA_MOVE = recordOf<rows.ReplicaMove>({ from: text, to: text });

export const BINDING = recordOf<rows.BindingDefinition>({
  vhost: text,
  source: text,
  destinationKind: oneOf('queue', 'exchange'),
  destination: text,
  routingKey: text,
  arguments: table,
  user: text,
  isExternal: unchecked(),
  order: unchecked(),
});

export const POLICY = recordOf<rows.PolicyDefinition>({
  vhost: text,
  name: text,
  pattern: text,
  applyTo: text,
  definition: anyObject,
  priority: int,
  ttlSinceMs: optional(int),
});

export const PARAMETER = recordOf<rows.ParameterDefinition>({
  component: text,
  vhost: text,
  name: text,
  value: anyValue,
  user: optional(text),
  backend: unchecked(),
  isHeld: unchecked(),
});

export const SESSION = recordOf<rows.WebSession>({
  id: text,
  user: text,
  expiresAtMs: int,
  version: int,
  sealed: text,
});

const MQTT_WILL = recordOf<rows.StoredWill>({
  user: text,
  topic: text,
  qos: int,
  isRetain: flag,
  delaySeconds: int,
  properties: text,
  payload: text,
  isSent: optional(flag),
});

export const MQTT_SESSION = recordOf<rows.MqttSessionRecord>({
  vhost: text,
  clientId: text,
  version: int,
  owner: OWNER,
  disconnectedAtMs: nullable(int),
  expirySeconds: nullable(int),
  will: nullable(MQTT_WILL),
  sharedQueues: texts,
  hasLostSubscriptions: optional(flag),
});
