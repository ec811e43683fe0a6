/**
 * Administers a Warren in this process through its admin operations, with the interface that tests use for
 * all brokers.
 */
import type { Operable } from '../../../node/wiring/node-options.ts';
import { ALL_PERMISSIONS, type BrokerAdmin, type PermissionPatterns } from './admin.ts';

export class WarrenAdmin implements BrokerAdmin {
  private readonly node: () => Operable;

  /** @param node returns the current node, which is a new object after a restart */
  constructor(node: () => Operable) {
    this.node = node;
  }

  async addUser(name: string, password: string, tags: readonly string[] = []): Promise<void> {
    const { users } = this.node().admin;
    await users.add(name, { password, passwordHash: null });
    if (tags.length > 0) await users.setTags(name, tags);
  }

  async deleteUser(name: string): Promise<void> {
    await this.node().admin.users.delete(name);
  }

  async setPermissions(user: string, vhost: string, patterns: PermissionPatterns): Promise<void> {
    await this.node().admin.users.setPermissions(vhost, user, patterns);
  }

  async setTopicPermissions(user: string, vhost: string, exchange: string, write: string, read: string): Promise<void> {
    await this.node().admin.users.setTopicPermissions({ user, vhost, exchange, write, read });
  }

  async addVhost(name: string): Promise<void> {
    await this.node().admin.vhosts.add({ name, description: '', tags: [], defaultQueueType: null });
    await this.setPermissions('guest', name, ALL_PERMISSIONS);
  }

  /** Sets a policy in the default vhost, whose name is its pattern. */
  async setQueuePolicy(pattern: string, definition: object): Promise<void> {
    const policy = { vhost: '/', name: pattern, pattern, definition: JSON.stringify(definition), priority: 0 };
    await this.node().admin.policies.set({ ...policy, applyTo: 'queues' }, false);
  }

  async deleteVhost(name: string): Promise<void> {
    await this.node().admin.vhosts.delete(name);
  }

  async setVhostLimit(vhost: string, limit: string, value: number): Promise<void> {
    await this.node().admin.vhosts.setLimits(vhost, JSON.stringify({ [limit]: value }));
  }

  async setUserLimit(user: string, limit: string, value: number): Promise<void> {
    await this.node().admin.users.setLimits(user, JSON.stringify({ [limit]: value }));
  }

  async setTracing(vhost: string, isOn: boolean): Promise<void> {
    await this.node().admin.vhosts.setTracing(vhost, isOn);
  }

  async setMemoryAlarm(isOn: boolean): Promise<void> {
    this.node().alarms.set('memory', isOn);
  }

  async connectionNames(): Promise<string[]> {
    const { rows } = this.node().admin.tables.list('connections', '/', ['client_properties'], 'all');
    const names: string[] = [];
    for await (const [properties] of rows) {
      if (typeof properties !== 'object' || properties === null || !('connection_name' in properties)) continue;
      names.push(String(properties.connection_name));
    }
    return names;
  }
}
