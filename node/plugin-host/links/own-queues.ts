/**
 * Names and records the queue that a link has on its source.
 *
 * Two clusters must not share a queue on a third broker, where each would get half. They can have the same default
 * name, or one has the former name of the other.
 *
 * The first cluster claims the usual queue name, and keeps its backlog. Other clusters append their id to the name. A claim
 * is an internal exchange with the name of the queue. Its alternate exchange, which never exists, names the owner: that is
 * the one argument that every broker compares when an exchange is declared again.
 *
 * A cluster that has imported the definitions of the owner takes over the claim, unless the owner still consumes the queue.
 */
import { isDeepStrictEqual } from 'node:util';
import { CLUSTER_KEY } from '../../../cluster/metadata/keys.ts';
import { CLAIM_ID, FORMER_IDS } from '../../admin/parameters/stored-parameters.ts';
import type * as api from '../../plugin-api/index.ts';
import { type LinkQueue, linkQueueId, linkQueueState, watchOf } from '../link-queues.ts';
import { LinkState } from '../link-state.ts';
import { taskKey } from '../task-key.ts';
import type { TaskRun } from '../tasks/task-run.ts';
import { parseUri } from './uri.ts';

const ID_CHARACTERS = 8;
/** Leaves room for the id, and for a suffix of the plugin, in the 255 bytes of a name. */
const NAME_BYTES_MAX = 240;
/** A link waits for the end of the task that has watched its queue: this many times, for this long. */
const WAITS_MAX = 100;
const WAIT_MS = 50;

/** See `Broker.ownQueue`. */
export async function ownQueue(run: TaskRun, broker: api.Broker, queue: string): Promise<string> {
  const { metadata } = run.context;
  const { name, clusterId } = metadata.view.get('cluster', CLUSTER_KEY)!;
  if (Buffer.byteLength(queue) > NAME_BYTES_MAX) return queue;
  // The default is the name of a node. A chosen name makes no claim, so that a rebuilt cluster can take over the queue.
  const mustClaim = name.includes('@') || name !== (LinkState.keptNameOf(metadata, run).value ?? name);
  // The stored id outlives `force_boot` and a restore, which change that of the cluster.
  const state = new LinkState<string>(metadata, run.vhost, CLAIM_ID);
  const id = state.value ?? clusterId.slice(0, ID_CHARACTERS);
  if (state.value === null) await state.store(id);

  const other = `${queue} ${id}`;
  const declare = (exchange: string, passive: boolean, owner = id): Promise<number> =>
    broker
      .call('exchange.declare', {
        ...{ exchange, passive, type: 'fanout', durable: true, internal: true },
        arguments: { 'alternate-exchange': `${queue} ${owner} -` },
      })
      .then(
        () => 200,
        (error: api.BrokerError) => ([403, 404, 406].includes(error.code) ? error.code : Promise.reject(error)),
      );
  if ((await declare(other, true)) === 200) return other;
  const formerIds = [new LinkState<string[]>(metadata, run.vhost, FORMER_IDS).value ?? []].flat();
  for (const inherited of formerIds.length === 0 ? [] : [...formerIds.map((it) => `${queue} ${it}`), queue]) {
    if ((await declare(inherited, true)) !== 200) continue;
    if ((await declare(inherited, false)) === 200) return inherited;
    const answers = await Promise.all(formerIds.map((former) => declare(inherited, false, former)));
    if (!answers.includes(200) || (await isConsumed(broker, inherited))) continue;
    await broker.call('exchange.delete', { exchange: inherited });
    await declare(inherited, false);
    return inherited;
  }
  if (!mustClaim && (await declare(queue, true)) !== 200) return queue;
  // A user who may not declare the claim keeps the usual name.
  if ((await declare(queue, false)) !== 406) return queue;
  await declare(other, false);
  run.warn(`another cluster has the queue '${queue}' at ${broker.uri}, so this link uses '${other}'`);
  return other;
}

function isConsumed(broker: api.Broker, queue: string): Promise<boolean> {
  return broker.call('queue.declare', { queue, passive: true }).then(
    ({ consumerCount }) => consumerCount > 0,
    (error: api.BrokerError) => (error.code === 404 ? false : Promise.reject(error)),
  );
}

/** See `Broker.useOwnQueue`. */
export async function useOwnQueue(
  run: TaskRun,
  broker: api.Broker,
  login: api.BrokerOptions,
  queue: string,
  use: api.OwnQueueUse | null,
): Promise<void> {
  const { kind, vhost, name, plugin } = run;
  if (plugin === null) throw new Error('useOwnQueue: expected a task of a planner');
  const { metadata } = run.context;
  const source = { uri: parseUri(login.uris[0]!).shown, vhost: broker.vhost, queue };
  const { clusterId } = broker;
  const id = linkQueueId(run, clusterId ?? source.uri, broker.vhost, queue);
  const state = linkQueueState(metadata, id);
  if (use === null) return state.value === null ? undefined : state.delete();

  const keptClusterName = LinkState.keptNameOf(metadata, run).value;
  const link = { kind, vhost, name };
  const record: LinkQueue = { ...use, id, plugin, link, keptClusterName, source, clusterId, login };
  const store = async (value: LinkQueue): Promise<void> => {
    if (JSON.stringify(value) !== JSON.stringify(state.value)) await run.whileRunning(state.store(value));
  };
  const outdated = state.value?.bindings.filter((old) => !use.bindings.some((it) => isDeepStrictEqual(it, old))) ?? [];
  await store({ ...record, bindings: [...use.bindings, ...outdated] });
  // That task could otherwise remove the new bindings.
  const watch = taskKey(watchOf(record));
  for (let i = 0; i < WAITS_MAX && metadata.view.get('tasks', watch) !== null; i++) {
    await new Promise<void>((resolve) => run.after(WAIT_MS, resolve));
  }
  for (const binding of use.bindings) await broker.call('queue.bind', { queue, ...binding });
  for (const binding of outdated) {
    await broker.call('queue.unbind', { queue, ...binding }).catch((error: api.BrokerError) => {
      if (error.code !== 403) throw error;
      run.warn(`the queue '${queue}' may still be bound to '${binding.exchange}': ${error.message}`);
    });
  }
  await store(record);
}
