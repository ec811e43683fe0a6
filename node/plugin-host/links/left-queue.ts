/**
 * The task that watches the queue of an ended link. For an hour, it changes nothing, so that a link that returns has missed
 * no message. Then it removes the bindings, and deletes the queue when that is empty. It never deletes a message.
 *
 * A consumer of the queue may be a link that this cluster cannot recognise: one with another address of the same broker,
 * or one of another cluster. So a queue that has a consumer for an hour is left to that consumer.
 */
import { LEFT_QUEUE_MS, type LeftQueueFacts } from '../../admin/task-operations.ts';
import type * as api from '../../plugin-api/index.ts';
import { type LinkQueue, linkQueueState } from '../link-queues.ts';
import type { TaskRun } from '../tasks/task-run.ts';
import { parseUri } from './uri.ts';

/** The pauses before the checks. The first one lets the consumer of the link end. */
const PAUSE_MS_MIN = 1000;
const PAUSE_MS_MAX = 5 * 60_000;
/** The codes 404 and 530 also stand for a queue whose node is down, and for a missing permission. */
const MISSING = /NOT_FOUND - no queue |NOT_ALLOWED - vhost .* not found/;
const NOT_IMPLEMENTED = 540;

/** Resolves after the first check. */
export async function watchLeftQueue(run: TaskRun, id: string): Promise<void> {
  const state = linkQueueState(run.context.metadata, id);
  const setIdle = async (isConsumed: boolean): Promise<void> => {
    const { value } = state;
    if (value === null || value.idle?.isConsumed === isConsumed) return;
    await run.whileRunning(state.store({ ...value, idle: { sinceMs: run.context.broker.clock.wallMs(), isConsumed } }));
  };
  const check = async (pauseMs: number): Promise<void> => {
    if (state.value === null) return;
    const counts = await countsOf(run, state.value);
    if (counts !== null) await setIdle(counts.consumerCount > 0);
    const queue = state.value;
    if (counts === null || queue?.idle === undefined) return state.delete();
    const restMs = queue.idle.sinceMs + LEFT_QUEUE_MS - run.context.broker.clock.wallMs();
    if (restMs <= 0 && (queue.idle.isConsumed || (await retire(run, queue)))) return state.delete();
    const { messageCount: messages } = counts;
    run.describe({
      messages,
      bound_until_ms: restMs > 0 ? queue.idle.sinceMs + LEFT_QUEUE_MS : null,
      is_consumed: queue.idle.isConsumed,
    } satisfies Partial<LeftQueueFacts>);
    run.gauge('messages', () => messages);
    run.after(restMs > 0 ? Math.min(pauseMs, restMs) : pauseMs, () => check(Math.min(2 * pauseMs, PAUSE_MS_MAX)));
  };
  await run.whenOwner();
  // The hour also passes while the broker cannot be reached.
  if (state.value?.idle === undefined) await setIdle(false);
  await new Promise<void>((resolve) => run.after(PAUSE_MS_MIN, resolve));
  await run.whenOwner();
  await check(PAUSE_MS_MIN);
}

/** Returns null if the queue does not exist. Its other objects are then deleted. */
function countsOf(run: TaskRun, record: LinkQueue): Promise<api.BrokerReply | null> {
  const orNull = (error: Error) => (MISSING.test(error.message) ? null : Promise.reject(error));
  const { queue } = record.source;
  return connected(run, record, async (broker) => {
    const counts = await broker.call('queue.declare', { queue, passive: true }).catch(orNull);
    if (counts === null)
      for (const exchange of [...record.exchanges, queue]) await broker.call('exchange.delete', { exchange });
    return counts;
  }).catch(orNull);
}

/** Removes the bindings of the queue, and deletes it if it is empty. Returns whether it is gone. */
async function retire(run: TaskRun, record: LinkQueue): Promise<boolean> {
  const { queue } = record.source;
  const deleteEmpty = (ifEmpty: boolean) =>
    connected(run, record, async (broker) => {
      for (const exchange of record.exchanges) await broker.call('exchange.delete', { exchange });
      for (const binding of record.bindings) await broker.call('queue.unbind', { queue, ...binding });
      const { messageCount, consumerCount } = await broker.call('queue.declare', { queue, passive: true });
      if (messageCount + consumerCount > 0) return false;
      await broker.deleteOwnQueue(queue, { ifEmpty });
      return true;
    });
  // The quorum queues of RabbitMQ lack the condition. Such a queue has then been counted twice without a binding.
  return deleteEmpty(true).catch((error: api.BrokerError) =>
    error.code === NOT_IMPLEMENTED ? deleteEmpty(false) : Promise.reject(error),
  );
}

async function connected<T>(run: TaskRun, { login }: LinkQueue, use: (broker: api.Broker) => Promise<T>): Promise<T> {
  // The author of the link may have been deleted. Its queue in this cluster must stop growing nevertheless.
  const user = login.uris.every((uri) => parseUri(uri).host === null) ? null : login.user;
  const broker = await run.openBroker({
    ...login,
    user,
    name: 'Check of the queue of an ended link',
    isExpendable: true,
  });
  return use(broker).finally(() => broker.close());
}
