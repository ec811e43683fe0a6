/**
 * The clock of a play. In each beat, a client in a vhost of its own stores a small message on every node, and pauses. A
 * beat advances the clock by at most 60 ms. So a busy machine or disk slows the clock together with the applications,
 * and cannot make them look starved.
 *
 * During an alarm, a beat is only a question to the node. It counts for less, because many alarms end by themselves.
 */
import { setTimeout as delay } from 'node:timers/promises';
import type { Clients } from './clients.ts';
import type { Nodes } from './nodes.ts';

const PROBE_VHOST = '/';
const PAUSE_MS = 25;
const BEAT_MS_MAX = 60;
const BLOCKED_BEAT = 1 / 3;
const BODY = Buffer.from('probe');

export class Probe {
  nowMs = 0;
  /** The reason of the latest alarm, if there was one. */
  alarm: string | null = null;
  /** Why the probe cannot go on. */
  failure: string | null = null;
  private isEnded = false;

  async start(nodes: Nodes, clients: Clients): Promise<void> {
    const numbers = Array.from({ length: nodes.shape.nodeCount }, (_, node) => node);
    const beats = await Promise.all(numbers.map((node) => this.prepare(nodes, clients, node)));
    this.run(beats).catch((error) => {
      this.failure ??= String(error);
    });
  }

  end(): void {
    this.isEnded = true;
  }

  private async run(beats: readonly (() => Promise<number>)[]): Promise<void> {
    while (!this.isEnded) {
      const startMs = performance.now();
      const weights = await Promise.all(beats.map((beat) => beat()));
      await delay(PAUSE_MS);
      this.nowMs += Math.min(performance.now() - startMs, BEAT_MS_MAX) * Math.min(...weights);
    }
  }

  private async prepare(nodes: Nodes, clients: Clients, node: number): Promise<() => Promise<number>> {
    const login = {
      port: nodes.portOf(node),
      vhost: PROBE_VHOST,
      username: 'guest',
      password: 'guest',
      onClosed: (reason: string) => void (this.failure ??= reason),
      onProgress() {},
    };
    const [writer, asker] = await Promise.all([clients.connect(login), clients.connect(login)]);
    const output = writer.watched(await writer.model.createConfirmChannel());
    const questions = await asker.channel();
    const queue = `probe-${node}`;
    await questions.assertQueue(queue, { durable: true, maxLength: 10 });
    let isBlocked = false;
    let blocking = Promise.withResolvers<void>();
    writer.model.on('blocked', (reason) => {
      this.alarm = reason;
      isBlocked = true;
      blocking.resolve();
    });
    writer.model.on('unblocked', () => {
      isBlocked = false;
      blocking = Promise.withResolvers();
    });
    return async () => {
      if (isBlocked) return questions.checkQueue(queue).then(() => BLOCKED_BEAT);
      const stored = new Promise((resolve) => output.sendToQueue(queue, BODY, { persistent: true }, resolve));
      await Promise.race([stored, blocking.promise]);
      return 1;
    };
  }
}
