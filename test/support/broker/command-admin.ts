/**
 * Administers a broker on the command line: rabbitmqctl for RabbitMQ, warrenctl for a Warren in another
 * process. Both have the same commands.
 */
import { ALL_PERMISSIONS, type BrokerAdmin, type PermissionPatterns } from './admin.ts';
import { warrenctl } from './warrenctl.ts';

export abstract class CommandAdmin implements BrokerAdmin {
  /** Runs a command and returns its output. @throws if the exit code is not 0 */
  abstract call(...args: readonly string[]): Promise<string>;

  async addUser(name: string, password: string, tags: readonly string[] = []): Promise<void> {
    await this.call('add_user', name, password);
    if (tags.length > 0) await this.call('set_user_tags', name, ...tags);
  }

  async deleteUser(name: string): Promise<void> {
    await this.call('delete_user', name);
  }

  async setPermissions(user: string, vhost: string, patterns: PermissionPatterns): Promise<void> {
    await this.call('set_permissions', '-p', vhost, user, patterns.configure, patterns.write, patterns.read);
  }

  async setTopicPermissions(user: string, vhost: string, exchange: string, write: string, read: string): Promise<void> {
    await this.call('set_topic_permissions', '-p', vhost, user, exchange, write, read);
  }

  async addVhost(name: string): Promise<void> {
    await this.call('add_vhost', name);
    await this.setPermissions('guest', name, ALL_PERMISSIONS);
  }

  async deleteVhost(name: string): Promise<void> {
    await this.call('delete_vhost', name);
  }

  async setVhostLimit(vhost: string, limit: string, value: number): Promise<void> {
    await this.call('set_vhost_limits', '-p', vhost, JSON.stringify({ [limit]: value }));
  }

  async setUserLimit(user: string, limit: string, value: number): Promise<void> {
    await this.call('set_user_limits', user, JSON.stringify({ [limit]: value }));
  }

  async setTracing(vhost: string, isOn: boolean): Promise<void> {
    await this.call(isOn ? 'trace_on' : 'trace_off', '--vhost', vhost);
  }

  async setMemoryAlarm(isOn: boolean): Promise<void> {
    await this.call('set_vm_memory_high_watermark', isOn ? '0' : '0.9');
  }

  async connectionNames(): Promise<string[]> {
    const properties = await this.call('list_connections', 'client_properties', '--no-table-headers');
    return [...properties.matchAll(/\{"connection_name","([^"]*)"\}/g)].map(([, name = '']) => name);
  }
}

export class WarrenControl extends CommandAdmin {
  private readonly place: readonly string[];

  /** @param address of the admin port */
  constructor(cookieFile: string, address: string) {
    super();
    this.place = ['--cookie-file', cookieFile, '--address', address, '-q'];
  }

  call(...args: readonly string[]): Promise<string> {
    return warrenctl([...this.place, ...args]);
  }
}
