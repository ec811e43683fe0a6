/**
 * Publishes stored messages until all of their queues have them. The publishers already have their confirms, so a
 * rejected message is retried for as long as its binding exists. The list of tasks names the destination meanwhile.
 */
import type { ExchangeTask, StoredMessage, TaskBinding } from '../../plugin-api/index.ts';
import { pause } from './journal.ts';

/** Limits of the messages that are published without waiting for their results. */
const WINDOW_COUNT_MAX = 4096;
const WINDOW_BYTES_MAX = 16 * 1024 * 1024;
const RETRY_MS_MIN = 20;
const RETRY_MS_MAX = 1000;
const SLOW_MS = 5000;

export interface Sending {
  readonly message: StoredMessage;
  /** With none, the alternate exchange gets the message. */
  readonly bindings: readonly TaskBinding[];
  readonly copy: number;
}

export async function send(task: ExchangeTask, sendings: Iterable<Sending>): Promise<void> {
  let window: Sending[] = [];
  let bytes = 0;
  for (const sending of sendings) {
    bytes += sending.message.memoryBytes;
    if (window.push(sending) < WINDOW_COUNT_MAX && bytes < WINDOW_BYTES_MAX) continue;
    await sendWindow(task, window);
    window = [];
    bytes = 0;
  }
  if (window.length > 0) await sendWindow(task, window);
}

async function sendWindow(task: ExchangeTask, window: readonly Sending[]): Promise<void> {
  const rejected = await attempt(task, window);
  // An outcome does not name the queue, so each binding is tried alone. Queues ignore the messages that they have.
  const bindings = new Set<TaskBinding>();
  for (const sending of rejected) for (const binding of sending.bindings) bindings.add(binding);
  const failed: Sending[][] = [rejected.filter((sending) => sending.bindings.length === 0)];
  for (const binding of bindings) {
    const own = rejected.flatMap((it) => (it.bindings.includes(binding) ? { ...it, bindings: [binding] } : []));
    failed.push(await attempt(task, own));
  }
  for (const sendings of failed) await retry(task, sendings);
}

/** Retries the messages of one destination one by one, so that they stay in order. */
async function retry(task: ExchangeTask, sendings: readonly Sending[]): Promise<void> {
  for (const sending of sendings) {
    for (let ms = RETRY_MS_MIN; (await attempt(task, [sending])).length > 0; ms = Math.min(ms * 2, RETRY_MS_MAX)) {
      task.count('retries');
      task.warn(`all messages wait for ${destinationText(sending.bindings[0])}, which is full or unavailable`);
      await pause(task, ms);
    }
  }
}

/** Returns the rejected messages. */
async function attempt(task: ExchangeTask, sendings: readonly Sending[]): Promise<Sending[]> {
  const cancel = task.after(SLOW_MS, () => task.warn('all messages wait for a queue that is slow or has no leader'));
  const outcomes = await Promise.all(sendings.map((sending) => task.publish(sending.message, sending)));
  cancel();
  return sendings.filter((_, index) => outcomes[index] === 'rejected');
}

function destinationText(binding: TaskBinding | undefined): string {
  if (binding === undefined) return 'a queue of the alternate exchange';
  return `${binding.destinationType === 'exchange' ? 'a queue of exchange' : 'queue'} '${binding.destination}'`;
}
