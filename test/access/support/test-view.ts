/** The three tables of the metadata that access control reads, held in maps and changed by the test. */
import {
  type MetadataTables,
  type PermissionDefinition,
  rowKey,
  type TableName,
  type TopicPermissionDefinition,
  type UserDefinition,
} from '../../../cluster/metadata/definitions.ts';
import type { MetadataView } from '../../../cluster/metadata-client.ts';

interface Tables {
  readonly users: Map<string, UserDefinition>;
  readonly permissions: Map<string, PermissionDefinition>;
  readonly topicPermissions: Map<string, TopicPermissionDefinition>;
}

export class TestView implements MetadataView {
  readonly tables: Tables = { users: new Map(), permissions: new Map(), topicPermissions: new Map() };

  get<T extends TableName>(table: T, key: string): MetadataTables[T] | null {
    return this.tableOf(table)?.get(key) ?? null;
  }

  rows<T extends TableName>(table: T): IterableIterator<MetadataTables[T]> {
    return this.tableOf(table)?.values() ?? [].values();
  }

  private tableOf<T extends TableName>(table: T): ReadonlyMap<string, MetadataTables[T]> | undefined {
    const tables: Partial<{ [N in TableName]: ReadonlyMap<string, MetadataTables[N]> }> = this.tables;
    return tables[table];
  }

  size(): number {
    return 0;
  }
  bindingsFrom(): never[] {
    return [];
  }
  bindingsTo(): never[] {
    return [];
  }
  queuesOf(): never[] {
    return [];
  }
  exclusiveQueuesOf(): never[] {
    return [];
  }
  exchangesOf(): never[] {
    return [];
  }
  queueCount(): number {
    return 0;
  }

  addUser(name: string, passwordHash: string, tags: readonly string[] = []): void {
    const hashingAlgorithm = 'rabbit_password_hashing_sha256';
    this.tables.users.set(name, { name, passwordHash, hashingAlgorithm, tags, maxConnections: -1, maxChannels: -1 });
  }

  permit(user: string, vhost: string, configure: string, write: string, read: string): void {
    this.tables.permissions.set(rowKey(user, vhost), { user, vhost, configure, write, read });
  }

  permitTopic(user: string, vhost: string, exchange: string, write: string, read: string): void {
    this.tables.topicPermissions.set(rowKey(user, vhost, exchange), { user, vhost, exchange, write, read });
  }
}
