/**
 * Read access to users, virtual hosts, permissions and policies, and their JSON form with RabbitMQ's field names.
 * The HTTP API and the export of definitions use the same form.
 */
import type {
  MetadataTables,
  PermissionDefinition,
  PolicyDefinition,
  TopicPermissionDefinition,
  UserDefinition,
  VhostDefinition,
} from '../../cluster/metadata/definitions.ts';
import type { PlainValue } from '../../proto/amqp091/plain-table.ts';
import { namedUserLimits } from './vhosts/limits.ts';

type RecordTable = 'users' | 'vhosts' | 'permissions' | 'topicPermissions' | 'policies' | 'operatorPolicies' | 'nodes';

/** The node's own copy of the metadata. It can be read without a majority of the cluster. */
export interface StoredRecords {
  get<T extends RecordTable>(table: T, key: string): MetadataTables[T] | null;
  /** Returns a live view. Copy it before an `await`. */
  rows<T extends RecordTable>(table: T): Iterable<MetadataTables[T]>;
}

export type PlainObject = Readonly<Record<string, PlainValue>>;

export function userJson(user: UserDefinition): PlainObject {
  return {
    name: user.name,
    password_hash: user.passwordHash,
    hashing_algorithm: user.hashingAlgorithm,
    tags: user.tags,
    limits: namedUserLimits(user),
  };
}

export function vhostJson({ name, description, tags, defaultQueueType, isProtected }: VhostDefinition): PlainObject {
  const metadata = {
    description,
    tags,
    ...(defaultQueueType === null ? {} : { default_queue_type: defaultQueueType }),
    ...(isProtected !== undefined && { protected_from_deletion: isProtected }),
  };
  return { name, ...metadata, metadata };
}

export function permissionJson({ user, vhost, configure, write, read }: PermissionDefinition): PlainObject {
  return { user, vhost, configure, write, read };
}

export function topicPermissionJson({ user, vhost, exchange, write, read }: TopicPermissionDefinition): PlainObject {
  return { user, vhost, exchange, write, read };
}

export function policyJson(policy: PolicyDefinition): PlainObject {
  return { vhost: policy.vhost, name: policy.name, ...policyValue(policy) };
}

/** Returns a policy as the value of a parameter, without its name and virtual host. */
export function policyValue({ pattern, applyTo, definition, priority }: PolicyDefinition): PlainObject {
  return { pattern, 'apply-to': applyTo, definition: storedJson(definition), priority };
}

/** Casts a value from the metadata to `PlainValue`. This is safe because the metadata is stored as JSON. */
export function storedJson(value: unknown): PlainValue {
  return value as PlainValue;
}
