/**
 * The task of one queue in a migration that version 0.8 or 0.9 has begun. It counts messages and consumers on both
 * brokers, and moves messages as `directionOf` says, until `finish` or `abort` finds nothing left.
 */
import type * as api from '../../plugin-api/index.ts';
import { returnExchangeOf } from './cutover.ts';
import { type Bridging, OWN_PREFIX } from './plan.ts';

/** The interval of the counts: while messages move, and otherwise. */
const BUSY_MS = 200;
const IDLE_MS = 1000;
const RATE_MS = 2000;
const PREFETCH = 1000;
/** A broker with an alarm does not confirm the last messages. The next run can move the other way. */
const STOP_MS_MAX = 10_000;
const MISSING = { queue: '', messageCount: 0, consumerCount: 0 };

/** A queue counts as unused after this time without consumers. A restarting application does not send it back and forth. */
export const UNUSED_MS = 5000;

type Config = Pick<Bridging, 'amqpUrl' | 'mayImpersonate'>;
type Direction = 'to_warren' | 'to_source' | 'none';

/** Messages go to the side that has consumers. If both have, each serves its own. */
export function directionOf(
  consumers: { readonly onSource: number; readonly onWarren: number },
  unusedMs: number,
  phase: Bridging['phase'],
): Direction {
  if (consumers.onSource > 0) return consumers.onWarren > 0 ? 'none' : 'to_source';
  if (consumers.onWarren > 0) return 'to_warren';
  if (unusedMs < UNUSED_MS) return 'none';
  return phase === 'returning' ? 'to_source' : 'to_warren';
}

export async function runBridge(task: api.Task, config: Config, phase: () => Bridging['phase']): Promise<void> {
  const { name: queue, vhost } = task;
  const open = (uri: string) =>
    task.openBroker({
      uris: [uri],
      defaultVhost: vhost,
      name: `${OWN_PREFIX} ${queue}`,
      user: null,
      isOtherCluster: true,
    });
  const source = await open(config.amqpUrl);
  const warren = await open('amqp://');
  let flow: api.Flow | null = null;
  let flowing: Direction = 'none';
  let usedAtMs = task.nowMs();
  let window = { sinceMs: usedAtMs, count: 0 };
  let rate = 0;

  const forward = async (direction: Direction): Promise<api.Flow> => {
    const common = {
      queue,
      ackMode: 'on-confirm',
      prefetch: PREFETCH,
      consumerTag: OWN_PREFIX,
      // An application that arrives is served first, until the next count finds it.
      arguments: { 'x-priority': -1 },
      isRouteRequired: true,
      keepsDuplicates: true,
      onForwarded: (count: number) => {
        window.count += count;
      },
    } as const;
    if (direction === 'to_warren') return source.forward({ ...common, to: { queue }, change: () => ({}) });
    const exchange = returnExchangeOf(queue);
    await source.call('exchange.declare', { exchange, type: 'fanout', durable: true });
    await source.call('queue.bind', { queue, exchange });
    const changes = { exchange, properties: config.mayImpersonate ? undefined : { userId: null } };
    // An alarm blocks the connection that publishes, and must not block the counts.
    const to = await open(config.amqpUrl);
    const back = await warren.forward({ ...common, to, change: () => changes as api.MessageChanges });
    void back.ended.then(() => to.close());
    return back;
  };

  const step = async (): Promise<void> => {
    const count = (broker: api.Broker) => broker.call('queue.declare', { queue, passive: true });
    const [there, here] = await Promise.all([
      count(source).catch((error: api.BrokerError) => {
        // A queue whose node is down also gets 404, with another text.
        if (error.code === 404 && error.message.includes('no queue')) return MISSING;
        throw error;
      }),
      count(warren),
    ]);
    const nowMs = task.nowMs();
    const onSource = Math.max(0, there.consumerCount - Number(flowing === 'to_warren'));
    const onWarren = Math.max(0, here.consumerCount - Number(flowing === 'to_source'));
    if (onSource + onWarren > 0) usedAtMs = nowMs;
    const direction = there === MISSING ? 'none' : directionOf({ onSource, onWarren }, nowMs - usedAtMs, phase());
    if (nowMs - window.sinceMs >= RATE_MS) {
      rate = Math.round((window.count * 1000) / (nowMs - window.sinceMs));
      window = { sinceMs: nowMs, count: 0 };
    }
    const counts = { on_source: there.messageCount, on_warren: here.messageCount, rate };
    task.describe({ direction, ...counts, consumers_on_source: onSource, consumers_on_warren: onWarren });
    if (flow !== null && direction !== flowing) {
      const cancel = task.after(STOP_MS_MAX, () => task.fail('the last messages in one direction were not confirmed'));
      await flow.stop();
      cancel();
      [flow, flowing] = [null, 'none'];
    } else if (flow === null && direction !== 'none' && (direction === 'to_warren' ? there : here).messageCount > 0) {
      [flow, flowing] = [await forward(direction), direction];
    }
    task.after(rate + window.count > 0 ? BUSY_MS : IDLE_MS, step);
  };
  await step();
}
