/**
 * A network of real packets. Each node has its own network namespace, and a router between them drops the
 * packets of cut directions. It needs root on Linux, and iproute2. To drop only some packets of a link, it
 * also needs nftables.
 *
 * Node 2 has the address 10.x.2.2. Its host name is in a hosts file for every namespace
 * (`/etc/netns/NAME/hosts`, which `ip netns exec` uses instead of the system's file).
 */
import { execFile } from 'node:child_process';
import { mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { hostname } from 'node:os';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { promisify } from 'node:util';
import { CLIENTS, type NodePlace, SMALL_PACKET_BYTES, type Wires } from './wires.ts';

const HOSTS_FOLDER = '/etc/netns';
/** The priority of the `ip rule` entries that cut a direction. They apply before the normal route lookup. */
const RULE_PREFERENCE = 10;
/** In this time, each connection of a link sends something. */
const RESET_MS = 1000;
const run = promisify(execFile);

/** A rule of the router's firewall, and the directions whose `join` removes the rule. */
interface DropRule {
  readonly text: string;
  readonly directions: readonly string[];
}

export class NamespaceWires implements Wires {
  readonly kind = 'namespaces';
  readonly cutsClients = true;
  dropsNothing: string | null = null;
  private drops: readonly DropRule[] = [];
  /** Each change replaces all rules. Changes run in order, so that an earlier one can't restore a removed rule. */
  private firewallChange = Promise.resolve();
  /** The name prefix of this run, which keeps concurrent runs apart. */
  private readonly prefix: string;
  private readonly count: number;
  private readonly network: number;

  private constructor(count: number) {
    this.count = count;
    this.prefix = `wc${process.pid}`;
    this.network = 64 + (process.pid % 64);
  }

  /** @throws Error if namespaces can't be created. Nothing is left behind then */
  static async open(count: number): Promise<NamespaceWires> {
    const wires = new NamespaceWires(count);
    try {
      await wires.build();
    } catch (error) {
      await wires.close();
      throw error;
    }
    return wires;
  }

  /** The address at which the nodes reach this process. */
  get outside(): string {
    return this.addressOf(CLIENTS);
  }

  placeOf(node: number): NodePlace {
    return {
      host: `warren${node}`,
      address: this.addressOf(node),
      launcher: ['ip', 'netns', 'exec', this.nameOf(node)],
      hosts: {},
    };
  }

  async cut(from: number, to: number): Promise<void> {
    await this.inRouter('rule', 'add', ...this.ruleOf(from, to));
  }

  async join(from: number, to: number): Promise<void> {
    // Errors are expected, because the rule or the rate limit may not exist.
    await this.inRouter('rule', 'del', ...this.ruleOf(from, to)).catch(() => {});
    await this.limit('del', to).catch(() => {});
    const kept = this.drops.filter(({ directions }) => !directions.includes(`${from}>${to}`));
    if (kept.length < this.drops.length) await this.setDrops(kept);
  }

  async dropLarge(from: number, to: number): Promise<void> {
    const text = `ip saddr ${this.addressOf(from)} ip daddr ${this.addressOf(to)} meta length > ${SMALL_PACKET_BYTES} drop`;
    await this.setDrops([...this.drops, { text, directions: [`${from}>${to}`] }]);
  }

  async dropConnection(one: number, other: number, pick: number): Promise<void> {
    const connections = await this.connectionsBetween(one, other);
    const directions = [`${one}>${other}`, `${other}>${one}`];
    const matches = connections[pick % connections.length] ?? [];
    await this.setDrops([...this.drops, ...matches.map((match) => ({ text: `${match} drop`, directions }))]);
  }

  /** The router answers the next packet of each end with a reset. */
  async reset(node: number): Promise<void> {
    const others = Array.from({ length: this.count }, (_, i) => i + 1).filter((other) => other !== node);
    const matches = (await Promise.all(others.map((other) => this.connectionsBetween(node, other)))).flat(2);
    const rules = matches.map((match): DropRule => ({ text: `${match} reject with tcp reset`, directions: [] }));
    await this.setDrops([...this.drops, ...rules]);
    await delay(RESET_MS);
    await this.setDrops(this.drops.filter((rule) => !rules.includes(rule)));
  }

  /**
   * Limits everything that `to` receives, from any node. A pure delay would need a queue that kernels often
   * lack, so the rate is limited instead.
   */
  async slow(_from: number, to: number, { bytesPerSecond }: { readonly bytesPerSecond: number }): Promise<void> {
    const rate = ['tbf', 'rate', `${bytesPerSecond * 8}bit`, 'burst', '32kb', 'latency', '400ms'];
    await this.limit('replace', to, ...rate);
  }

  async close(): Promise<void> {
    const names = [this.routerName, ...Array.from({ length: this.count }, (_, i) => this.nameOf(i + 1))];
    for (const name of names) {
      await run('ip', ['netns', 'del', name]).catch(() => {}); // expected: it was never created
      rmSync(join(HOSTS_FOLDER, name), { recursive: true, force: true });
    }
    await run('ip', ['link', 'del', `${this.prefix}h`]).catch(() => {});
  }

  private async build(): Promise<void> {
    await run('ip', ['netns', 'add', this.routerName]);
    await run('ip', ['netns', 'exec', this.routerName, 'sysctl', '-qw', 'net.ipv4.ip_forward=1']);
    for (let node = 1; node <= this.count; node++) {
      await run('ip', ['netns', 'add', this.nameOf(node)]);
      await run('ip', ['-n', this.nameOf(node), 'link', 'set', 'lo', 'up']);
      await this.connect(node, this.nameOf(node));
      this.writeHosts(this.nameOf(node));
    }
    await this.connect(CLIENTS, null);
    await this.inFirewall(
      'add table ip chaos; add chain ip chaos drops { type filter hook forward priority 0; }',
    ).catch(() => {
      this.dropsNothing = 'nftables is not installed';
    });
  }

  /** Returns for each open connection the firewall's matches for its two directions. */
  private async connectionsBetween(one: number, other: number): Promise<readonly (readonly string[])[]> {
    const { stdout } = await run('ip', ['netns', 'exec', this.nameOf(one), 'ss', '-Htn', 'state', 'established']);
    const portOf = (address: string): string => address.slice(address.lastIndexOf(':') + 1);
    return stdout
      .split('\n')
      .map((line) => line.trim().split(/\s+/).slice(2))
      .filter(([, peer]) => peer?.startsWith(`${this.addressOf(other)}:`))
      .map(([near = '', far = '']) => [
        `ip saddr ${this.addressOf(one)} tcp sport ${portOf(near)} tcp dport ${portOf(far)}`,
        `ip saddr ${this.addressOf(other)} tcp sport ${portOf(far)} tcp dport ${portOf(near)}`,
      ]);
  }

  private async setDrops(drops: readonly DropRule[]): Promise<void> {
    this.drops = drops;
    const rules = drops.map(({ text }) => `add rule ip chaos drops ${text}`);
    const commands = ['flush chain ip chaos drops', ...rules].join('; ');
    this.firewallChange = this.firewallChange.then(() => this.inFirewall(commands));
    await this.firewallChange;
  }

  private async inFirewall(commands: string): Promise<void> {
    await run('ip', ['netns', 'exec', this.routerName, 'nft', commands]);
  }

  /**
   * Creates a pair of interfaces between the router and a namespace.
   * @param name null: the namespace of this process
   */
  private async connect(number: number, name: string | null): Promise<void> {
    const [near, far] = [`${this.prefix}${number === CLIENTS ? 'h' : `n${number}`}`, this.portOf(number)];
    const inside = name === null ? [] : ['-n', name];
    await run('ip', [...inside, 'link', 'add', near, 'type', 'veth', 'peer', 'name', far, 'netns', this.routerName]);
    await run('ip', [...inside, 'addr', 'add', `${this.addressOf(number)}/24`, 'dev', near]);
    await run('ip', [...inside, 'link', 'set', near, 'up']);
    await this.inRouter('addr', 'add', `${this.gatewayOf(number)}/24`, 'dev', far);
    await this.inRouter('link', 'set', far, 'up');
    const everywhere = name === null ? `10.${this.network}.0.0/16` : 'default';
    await run('ip', [...inside, 'route', 'add', everywhere, 'via', this.gatewayOf(number)]);
  }

  private writeHosts(name: string): void {
    const folder = join(HOSTS_FOLDER, name);
    mkdirSync(folder, { recursive: true });
    const nodes = Array.from({ length: this.count }, (_, i) => `${this.addressOf(i + 1)} warren${i + 1}`);
    // Without the machine's own name, each login to RabbitMQ would wait 5 s for a name server.
    writeFileSync(join(folder, 'hosts'), `127.0.0.1 localhost ${hostname()}\n${nodes.join('\n')}\n`);
  }

  private async limit(action: string, node: number, ...how: readonly string[]): Promise<void> {
    await run('tc', ['-n', this.routerName, 'qdisc', action, 'dev', this.portOf(node), 'root', ...how]);
  }

  private async inRouter(...words: readonly string[]): Promise<void> {
    await run('ip', ['-n', this.routerName, ...words]);
  }

  private ruleOf(from: number, to: number): readonly string[] {
    const ends = ['from', this.addressOf(from), 'to', this.addressOf(to)];
    return ['preference', String(RULE_PREFERENCE), ...ends, 'blackhole'];
  }

  private get routerName(): string {
    return `${this.prefix}r`;
  }

  private nameOf = (node: number): string => `${this.prefix}n${node}`;
  private portOf = (node: number): string => `${this.prefix}p${node}`;
  private addressOf = (node: number): string => `10.${this.network}.${node}.2`;
  private gatewayOf = (node: number): string => `10.${this.network}.${node}.1`;
}
