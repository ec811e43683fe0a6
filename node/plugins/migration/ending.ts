/** Finds what `finish` leaves on the old broker, or `abort` on Warren, and removes the migration when that is nothing. */
import type { Command } from '../../../cluster/metadata/commands.ts';
import type { ServedNode } from '../../plugin-host/built-in.ts';
import type { CutoverDetail } from './cutover.ts';
import { isWill, typeOf } from './items.ts';
import {
  type Access,
  allStored,
  isOnSource,
  keyOf,
  MIGRATION,
  OWN_PREFIX,
  type QueueName,
  quotedName,
  SWITCHED,
  stored,
  storing,
  type Wish,
} from './plan.ts';
import type { Relays } from './relays.ts';
import { countReady, MigrationFault, pathOf, type Source, type SourceExchange } from './source.ts';
import { type Clients, clientsOf } from './status.ts';
import {
  type Application,
  applicationsOf,
  clientsOfWarren,
  messagesOnWarren,
  relayedClients,
  type Waiting,
} from './usage.ts';

const LEFT_MAX = 100;

export interface EndRequest extends Omit<Wish, 'delayQueues'> {
  /** Null for all. */
  readonly vhost: string | null;
}

export interface Left {
  readonly applications: readonly Application[];
  readonly waiting: readonly Waiting[];
}

export interface Ending extends Left {
  /** `switched` is the end for one virtual host. */
  readonly state: 'none' | 'running' | 'switched' | 'ended';
  readonly errors?: readonly string[];
  /** True if the cutover has not begun, because of the applications and errors. */
  readonly is_refused?: true;
}

export class Ender {
  private readonly node: ServedNode;
  private readonly relays: Relays;
  private readonly source: Source;
  private readonly access: Access;
  private readonly request: EndRequest;

  /** @throws MigrationFault */
  constructor(node: ServedNode, relays: Relays, source: Source, access: Access, request: EndRequest) {
    this.node = node;
    this.relays = relays;
    this.source = source;
    this.access = access;
    this.request = request;
    if (request.vhost !== null && this.vhosts().length === 0) {
      throw new MigrationFault(`'${request.vhost}' is not a virtual host of the migration: see migrate status.`);
    }
  }

  vhosts(): readonly string[] {
    const { view } = this.node.metadata;
    const all = stored(view, 'state')?.queues.map(({ vhost }) => vhost) ?? allStored(view, 'progress').keys();
    return [...new Set(all)].filter((vhost) => this.isOwn({ vhost }));
  }

  async clients(): Promise<Clients> {
    const tasks = await this.node.operations.tasks.list({ kind: MIGRATION, skipsGauges: true });
    return clientsOf(this.node, this.relays, this.source, this.access, tasks);
  }

  /** Returns what the tasks have still to move. */
  async inTasks() {
    const { view } = this.node.metadata;
    const { side } = this.request;
    const tasks = (await this.node.operations.tasks.list({ kind: MIGRATION, skipsGauges: true })).filter(this.isOwn);
    const details = new Map(tasks.map(({ vhost, detail }) => [vhost, (detail ?? {}) as Partial<CutoverDetail>]));
    const queues = [...details].flatMap(([vhost, { queues = [] }]) => queues.map((queue) => ({ ...queue, vhost })));
    const reasonOf = (vhost: string) => tasks.find((task) => task.vhost === vhost)?.lastError ?? 'it does not move';
    const isIdle = (vhost: string): boolean => {
      if (side === 'source' && stored(view, 'progress', vhost)?.phase === 'relaying') return true;
      return details.get(vhost)?.side === side && details.get(vhost)?.isIdle === true;
    };
    return {
      isIdle: this.vhosts().every(isIdle),
      messages: queues.reduce((sum, { left }) => sum + left, 0),
      moved: queues.reduce((sum, { moved }) => sum + moved, 0),
      waiting: most(queues.map(({ vhost, name, left }) => ({ vhost, name, messages: left }))),
      errors: [
        ...tasks.filter(({ state }) => state === 'failed').map(({ vhost }) => `'${vhost}': ${reasonOf(vhost)}`),
        ...queues.filter(({ isStuck }) => isStuck).map((it) => `${quotedName(it)}: ${it.fault ?? reasonOf(it.vhost)}`),
      ].slice(0, LEFT_MAX),
    };
  }

  async left(): Promise<Left> {
    const { applications, waiting } = await (this.request.side === 'warren' ? this.onSource() : this.onWarren());
    return { applications: applications.filter(this.isOwn).slice(0, LEFT_MAX), waiting: most(waiting) };
  }

  /** Deletes the exchanges of earlier ways back. After `abort`, messages still name them. */
  async cleanUp(): Promise<void> {
    if (this.request.side === 'source') return;
    for (const { vhost, name } of await this.source.list<SourceExchange>('exchanges')) {
      if (name.startsWith(`${OWN_PREFIX}.`)) await this.source.send('DELETE', pathOf('exchanges', vhost, name));
    }
  }

  /** Removes the password and the tasks. A later `start` knows from `progress` that Warren is in charge. */
  lastCommands(): readonly Command[] {
    const { view } = this.node.metadata;
    const progress = this.request.side === 'warren' ? SWITCHED : null;
    return [
      storing(stored(view, 'state') === null ? 'access' : 'state', '', null),
      ...[...allStored(view, 'wish').keys()].map((vhost) => storing('wish', vhost, null)),
      ...[...allStored(view, 'progress').keys()].map((vhost) => storing('progress', vhost, progress)),
    ];
  }

  private readonly isOwn = ({ vhost }: Pick<QueueName, 'vhost'>): boolean => (this.request.vhost ?? vhost) === vhost;

  /** Messages go from clients to exchanges to queues, and are counted in this order. */
  private async onSource(): Promise<Left> {
    const { source } = this;
    const { applications } = await this.clients();
    const exchanges = (await source.list<SourceExchange>('exchanges')).filter(this.isOwn);
    const queues = (await source.queues()).filter(
      (it) => this.isOwn(it) && !it.exclusive && !isWill(it.name) && typeOf(it) !== 'stream',
    );
    const ready = await countReady(source, queues);
    const counted = ({ vhost, name }: QueueName, ...counts: (number | undefined)[]) => {
      return { vhost, name, messages: counts.reduce<number>((sum, count) => sum + (count ?? 0), 0) };
    };
    const waiting = [
      ...exchanges.map((it) => counted(it, it.messages_delayed)),
      ...queues.map((it) =>
        counted(it, ready.get(keyOf(it)) ?? it.messages_ready, it.messages_unacknowledged, it.messages_delayed),
      ),
    ];
    return { applications, waiting };
  }

  /** Relayed clients may stay while the migration continues for other virtual hosts. */
  private async onWarren(): Promise<Left> {
    const { node } = this;
    const { view } = node.metadata;
    const clients = [...(this.request.vhost === null ? await relayedClients(node, this.relays) : [])];
    const used = this.vhosts().filter(
      (it) => view.get('vhosts', it) && stored(view, 'progress', it)?.phase !== 'relaying',
    );
    // Warren also lists the connections that it relays.
    const own = used.filter((vhost) => !isOnSource(stored(view, 'progress', vhost) ?? SWITCHED));
    const served = await Promise.all(own.map((vhost) => clientsOfWarren(node, vhost)));
    const waiting = await Promise.all(used.map((vhost) => messagesOnWarren(node, vhost)));
    return { applications: applicationsOf([...clients, ...served.flat()]), waiting: waiting.flat() };
  }
}

function most(waiting: readonly Waiting[]): readonly Waiting[] {
  const filled = waiting.filter(({ messages }) => messages > 0);
  return filled.sort((a, b) => b.messages - a.messages).slice(0, LEFT_MAX);
}
