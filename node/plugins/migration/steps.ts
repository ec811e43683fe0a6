/** The steps of a migration. Their only state is one parameter, so any node can run or repeat each of them. */
import { setTimeout as delay } from 'node:timers/promises';
import { rowKey } from '../../../cluster/metadata/definitions.ts';
import { hasFeature } from '../../../cluster/metadata/features.ts';
import { propose } from '../../admin/metadata-proposer.ts';
import type { Cell, TableKind } from '../../admin/operations.ts';
import { AdminRefusal } from '../../base/admin-refusal.ts';
import type { OperationCall } from '../../plugin-api/index.ts';
import type { ServedNode } from '../../plugin-host/built-in.ts';
import { check, type Report } from './check.ts';
import { type Direction, keyOf, MIGRATION, OWN_PREFIX, PARAMETER, type Plan, type QueueName } from './plan.ts';
import { isStream } from './review.ts';
import {
  type Application,
  applicationsOf,
  channelOf,
  countReady,
  inVhosts,
  MigrationFault,
  Source,
  type SourceExchange,
  type SourceQueue,
} from './source.ts';

/** The wait for the tasks to close their connections: this many times, for this long. */
const ATTEMPTS_MAX = 50;
const RETRY_MS = 200;
/** RabbitMQ lists a new connection only with its next statistics, by default within 5 s. */
const LISTED_MS = 6000;
const LEFT_MAX = 100;
const COUNTS = ['on_source', 'on_warren', 'consumers_on_source', 'consumers_on_warren', 'rate'] as const;

export type QueueStatus = Readonly<Record<(typeof COUNTS)[number] | 'moved' | 'progress', number>> & {
  readonly vhost: string;
  readonly name: string;
  readonly direction: Direction;
  readonly seconds_left: number | null;
  readonly error: string | null;
};

export type Status = {
  readonly phase: Plan['phase'] | 'none';
  readonly source: string | null;
  readonly source_error: string | null;
  /** Those with the most messages left come first. */
  readonly queues: readonly QueueStatus[];
  readonly applications: readonly Application[];
};

/** The remaining applications and messages: on the old broker for `finish`, and on Warren for `abort`. */
export interface Left {
  readonly applications: readonly Application[];
  readonly waiting: readonly (QueueName & { readonly messages: number })[];
}

export interface Ending extends Left {
  readonly state: 'none' | 'running' | 'ended';
}

export class Steps {
  private readonly node: ServedNode;

  constructor(node: ServedNode) {
    this.node = node;
  }

  async run(
    { step, url, amqp_url, force }: { step: string; url: string; amqp_url: string | null; force: boolean },
    call: OperationCall,
  ): Promise<Report | Ending> {
    try {
      if (step === 'check') return (await check(this.node, this.sourceAt(url), amqp_url)).report;
      if (step === 'start') return await this.start(url, amqp_url);
      if (step === 'finish' || step === 'abort') return await this.end(step === 'abort', force);
      throw new MigrationFault('step: expected check, start, finish or abort');
    } catch (error) {
      if (error instanceof MigrationFault) call.refuse(error.message);
      if (!(error instanceof AdminRefusal)) throw error;
      const advice =
        error.kind === 'bad-definitions' ? 'Change these on one of the brokers, and repeat the command; ' : '';
      return call.refuse(advice + error.message);
    }
  }

  async status(): Promise<Status> {
    const { plan } = this;
    if (plan === null) return { phase: 'none', source: null, source_error: null, queues: [], applications: [] };
    const source = this.sourceAt(plan.url);
    const [tasks, connected] = await Promise.all([
      this.node.operations.tasks.list({ kind: MIGRATION }),
      source.connections().then(
        ({ applications }) => ({ applications, source_error: null }),
        (error: Error) => ({ applications: [], source_error: error.message }),
      ),
    ]);
    const backlogs = new Map(plan.queues.map((queue) => [keyOf(queue), queue.backlog]));
    const side = plan.phase === 'returning' ? 'on_warren' : 'on_source';
    const queues = tasks.map(({ vhost, name, state, lastError, counters, gauges, detail = {} }): QueueStatus => {
      const backlog = backlogs.get(keyOf({ vhost, name })) ?? 0;
      const known = { on_source: backlog, on_warren: 0, consumers_on_source: 0, consumers_on_warren: 0, rate: 0 };
      for (const count of COUNTS) known[count] = Number(detail[count] ?? known[count]);
      const direction = (detail['direction'] ?? 'none') as Direction;
      const [left, moved] = [known[side], counters['forwarded'] ?? 0];
      const isLeaving = known.rate > 0 && direction === (side === 'on_source' ? 'to_warren' : 'to_source');
      return {
        vhost,
        name,
        direction,
        ...known,
        moved,
        progress: left === 0 ? 1 : 1 - left / Math.max(backlog, left + (isLeaving ? moved : 0)),
        seconds_left: left === 0 ? 0 : isLeaving ? Math.ceil(left / known.rate) : null,
        error: state !== 'running' || gauges['blocked'] === 1 ? lastError : null,
      };
    });
    return { phase: plan.phase, source: source.shown, ...connected, queues: queues.sort((a, b) => b[side] - a[side]) };
  }

  private get plan(): Plan | null {
    const row = this.node.metadata.view.get('parameters', rowKey(PARAMETER.component, PARAMETER.vhost, PARAMETER.name));
    return (row?.value ?? null) as Plan | null;
  }

  private sourceAt(url: string): Source {
    return new Source(url, this.node.config.values.definitionsTls);
  }

  private async store(plan: Plan): Promise<void> {
    await propose(this.node.metadata, { type: 'put-parameter', parameter: { ...PARAMETER, value: plan, user: '' } });
  }

  private async start(url: string, amqpUrl: string | null): Promise<Report> {
    const { node, plan: running } = this;
    const source = this.sourceAt(url);
    if (!hasFeature(node.metadata.view, 'broker_links')) {
      throw new MigrationFault("A migration needs the feature 'broker_links': upgrade all nodes first.");
    }
    const other = running === null ? source.shown : this.sourceAt(running.url).shown;
    if (other !== source.shown)
      throw new MigrationFault(`A migration from ${other} is running: finish or abort it first.`);
    const { report, plan, copy } = await check(node, source, amqpUrl);
    // The policies come first, so that each queue has its replicas before its first message.
    for (const part of [{ ...copy, queues: [], bindings: [] }, copy]) {
      await node.operations.definitions.import(JSON.stringify(part), { skipsUnsupported: true });
    }
    await this.store(plan);
    return report;
  }

  /** Ends the migration if nothing is left on the old broker, or for `abort` on Warren. */
  private async end(isAbort: boolean, isForced: boolean): Promise<Ending> {
    const stored = this.plan;
    let left: Left = { applications: [], waiting: [] };
    if (stored === null) return { state: 'none', ...left };
    const plan = { ...stored, phase: isAbort ? 'returning' : 'moving' } as const;
    const source = this.sourceAt(plan.url);
    const mayEnd = async (): Promise<boolean> => {
      const { applications, waiting } = await (isAbort ? this.leftOnWarren() : leftOnSource(source, plan));
      const most = waiting.filter(({ messages }) => messages > 0).sort((a, b) => b.messages - a.messages);
      left = { applications: applications.slice(0, LEFT_MAX), waiting: most.slice(0, LEFT_MAX) };
      return isForced || applications.length + most.length === 0;
    };
    if (stored.phase !== plan.phase) await this.store(plan);
    try {
      if (!(await mayEnd())) return { state: 'running', ...left };
      // Messages in flight return to their queue when the tasks end, so only the second count is reliable.
      await this.store({ ...plan, phase: 'ending' });
      await delay(LISTED_MS);
      await untilDisconnected(source);
      if (!(await mayEnd())) {
        await this.store(plan);
        return { state: 'running', ...left };
      }
      await deleteOwnExchanges(source, plan);
    } catch (error) {
      if (!isForced || !(error instanceof MigrationFault)) {
        if (this.plan?.phase === 'ending') await this.store(plan);
        throw error;
      }
      this.node.log.warn(`the migration has ended without a clean-up of the old broker: ${error.message}`);
    }
    await propose(this.node.metadata, { type: 'delete-parameter', ...PARAMETER });
    return { state: 'ended', ...left };
  }

  private async leftOnWarren(): Promise<Left> {
    const waiting: Left['waiting'][number][] = [];
    for (const { name: vhost } of [...this.node.metadata.view.rows('vhosts')]) {
      for (const [name, messages] of await this.rows('queues', vhost, ['name', 'messages'])) {
        if (typeof messages !== 'number') throw new MigrationFault(`The queue '${name}' is down: start its node.`);
        waiting.push({ vhost, name: String(name), messages });
      }
    }
    const connections = (await this.rows('connections', '', ['peer_host', 'user', 'vhost']))
      .map((row) => row.map(String) as [string, string, string])
      .filter(([host]) => host !== 'task')
      .map(([peer_host, user, vhost]) => ({ peer_host, user, vhost }));
    return { waiting, applications: applicationsOf(connections) };
  }

  private async rows(kind: TableKind, owner: string, columns: readonly string[]): Promise<(readonly Cell[])[]> {
    const table = this.node.operations.tables.list(kind, owner, columns, 'all');
    const rows: (readonly Cell[])[] = [];
    for await (const row of table.rows) rows.push(row);
    if (table.notes.length > 0) throw new MigrationFault(`Warren cannot count what is left: ${table.notes.join(' ')}`);
    return rows;
  }
}

async function leftOnSource(source: Source, { amqpUrl }: Plan): Promise<Left> {
  // A client that leaves after this list is in it. One that has left before has returned its messages.
  const { applications } = await source.connections();
  const all = await source.list<SourceQueue>('queues');
  const queues = all.filter((queue) => queue.exclusive !== true && !isStream(queue));
  const ready = await countReady(amqpUrl, queues);
  const exchanges = await source.list<SourceExchange>('exchanges');
  const counted = ({ vhost, name }: QueueName, messages = 0) => ({ vhost, name, messages });
  const waiting = [
    ...queues.map((queue) => counted(queue, ready.get(keyOf(queue)))),
    ...all.filter(isStream).map((stream) => counted(stream, stream.messages)),
    ...exchanges.map((exchange) => counted(exchange, exchange.messages_delayed)),
  ];
  return { applications, waiting };
}

async function untilDisconnected(source: Source): Promise<void> {
  for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
    if ((await source.connections()).ownCount === 0) return;
    await delay(RETRY_MS);
  }
  throw new MigrationFault(`${source.shown} still lists connections of the migration: repeat the command.`);
}

async function deleteOwnExchanges(source: Source, { amqpUrl }: Plan): Promise<void> {
  const own = (await source.list<SourceExchange>('exchanges')).filter(({ name }) => name.startsWith(`${OWN_PREFIX}.`));
  await inVhosts(amqpUrl, own, async (connection, exchanges) => {
    const channel = await channelOf(connection);
    for (const { name } of exchanges) await channel.deleteExchange(name);
  });
}
