/**
 * Keeps a request that waits for long, such as for a queue on a silent node, from stopping the other sessions of its
 * connection.
 *
 * A request first stops the parser, which costs nothing. If it lasts, the parser continues, and the frames of its session
 * are copied. They are executed in their order when the request is complete. Without room for more copies, the parser
 * stops again.
 */

import { ValueReader } from '../../../../proto/amqp10/value-reader.ts';
import { ownBytes } from '../../../../proto/base/bytes/copy-bytes.ts';
import { RingQueue } from '../../../../proto/base/collections/ring-queue.ts';
import { delay } from '../../../base/timers.ts';
import { LONG_WAIT_BYTES_MAX, LONG_WAIT_MS } from '../../../network/input/input-limits.ts';
import type { Amqp10Client } from './client.ts';
import type { Endpoint } from './connection.ts';

const FRAME_OVERHEAD_BYTES = 400;
const REPLAYED_BYTES_PER_TURN = 256 * 1024;

interface Waiting {
  /** The request that the frames wait for. Null while they are executed. */
  work: Promise<void> | null;
  readonly frames: RingQueue<Buffer>;
}

export class WaitingSessions {
  /** Resolves when the sessions that wait at present have executed their frames. */
  replayed: Promise<unknown> | null = null;
  private readonly client: Amqp10Client;
  private readonly byChannel = new Map<number, Waiting>();
  private bytes = 0;

  constructor(client: Amqp10Client) {
    this.client = client;
  }

  /** Executes no further frame of the session until `request` is complete. A refusal ends `endpoint`. */
  waitFor(channel: number, request: Promise<void>, endpoint: Endpoint): void {
    const { connection, context } = this.client;
    const work = request.catch((error: unknown) => endpoint.fail(error));
    const known = this.byChannel.get(channel);
    if (known !== undefined) {
      known.work = known.work?.then(() => work) ?? work;
      return;
    }
    const pause = new Promise<void>((resolve) => {
      const timer = context.node.timers.after(LONG_WAIT_MS, () => {
        if (this.byChannel.has(channel)) this.waitFor(channel, work, endpoint);
        else this.replayed = Promise.all([this.replayed, this.replay(channel, { work, frames: new RingQueue() })]);
        resolve();
      });
      void work.then(() => {
        timer.cancel();
        resolve();
      });
    });
    connection.waitFor(pause, endpoint);
  }

  /** Returns false if the frame's session does not wait. */
  keep(channel: number, { bytes, at, end }: ValueReader): boolean {
    const waiting = this.byChannel.get(channel);
    if (waiting === undefined) return false;
    waiting.frames.push(ownBytes(bytes, at, end));
    this.count(FRAME_OVERHEAD_BYTES + end - at);
    if (this.bytes > LONG_WAIT_BYTES_MAX || !this.client.connection.input.memory.hasSpareRoom) {
      this.client.connection.input.pause('kept', `session ${channel} waits for an answer`);
    }
    return true;
  }

  /** Drops the frames when the connection has ended. */
  clear(): void {
    for (const { frames } of this.byChannel.values()) frames.clear();
  }

  private async replay(channel: number, waiting: Waiting): Promise<void> {
    const { connection, context } = this.client;
    this.byChannel.set(channel, waiting);
    while (waiting.work !== null || waiting.frames.length > 0) {
      const work = waiting.work ?? delay(context.node.timers, 0);
      waiting.work = null;
      await work;
      this.executeSome(channel, waiting);
    }
    this.byChannel.delete(channel);
    if (this.byChannel.size === 0) this.replayed = null;
    connection.input.resume('kept');
    if (connection.input.endCause !== null) connection.onInputEnd();
  }

  private executeSome(channel: number, waiting: Waiting): void {
    const leftBytes = this.bytes - REPLAYED_BYTES_PER_TURN;
    try {
      while (waiting.work === null && waiting.frames.length > 0 && this.bytes > leftBytes) {
        const frame = waiting.frames.shift()!;
        this.count(-FRAME_OVERHEAD_BYTES - frame.length);
        this.client.execute(channel, new ValueReader().reset(frame));
      }
    } catch (error) {
      this.client.connection.fail(error); // an invalid frame; rethrows a bug
    }
  }

  private count(bytes: number): void {
    this.bytes += bytes;
    this.client.connection.input.setWaitingBytes(this.bytes);
  }
}
