/**
 * The channels of one connection by number. Opens channels, passes each frame to its channel, and refuses frames for
 * unknown ones. When the connection ends, releases the channels in batches.
 *
 * Source: behaviours 23 to 31.
 */
import { ReplyCode } from '../../../proto/amqp091/errors.ts';
import { MethodId } from '../../../proto/amqp091/methods.generated.ts';
import type { Ending } from '../../network/consuming/endings.ts';
import { connectionError, expectedChannelOpen, methodOf, unexpectedFrame } from '../method-errors.ts';
import { Channel } from './channel.ts';
import type { ChannelHost } from './channel-host.ts';
import type { ChannelPace } from './channel-pace.ts';
import { LeftQueues } from './left-queues.ts';

/** The cost of opening a channel, expressed as bytes of published input. A new channel also takes 1.7 KB of memory. */
export const CHANNEL_INPUT_BYTES = 4096;
/** While a connection ends, this many settles count as the release of one channel or consumer. */
const SETTLES_PER_RELEASE = 40;

export interface ChannelsHost extends ChannelHost {
  readonly gate: { count(bytes: number): void };
  readonly channelMax: number;
}

export class Channels implements Ending {
  private readonly host: ChannelsHost;
  private readonly pace: ChannelPace;
  readonly leftQueues = new LeftQueues();
  private readonly byNumber = new Map<number, Channel>();
  /** The channel of the last frame: most frames are for the same one. */
  private last: Channel | null = null;
  /** While the connection ends: the channels whose consumers have not been stopped yet. */
  private unstopped: IterableIterator<Channel> | null = null;
  private isLeaving = false;
  private mostOpen = 0;
  /** True while ChannelPace has paused the connection. */
  private isPausing = false;

  constructor(host: ChannelsHost, pace: ChannelPace) {
    this.host = host;
    this.pace = pace;
  }

  get count(): number {
    let count = 0;
    for (const _ of this.listed()) count++;
    return count;
  }

  get isConsuming(): boolean {
    return this.byNumber.values().some(({ consuming }) => consuming.consumerCount + consuming.unsettledCount > 0);
  }

  /** Whether any channel waits for an answer or has buffered frames. */
  get isBusy(): boolean {
    for (const channel of this.byNumber.values()) if (channel.isBusy) return true;
    return false;
  }

  /** @throws AmqpError, Refusal, DropConnection */
  onMethod(number: number, methodId: number, bytes: Buffer, start: number, end: number): void {
    const channel = this.find(number);
    if (channel !== null && channel.state === 'open') channel.onMethod(methodId, bytes, start, end);
    else if (channel !== null) this.onClosingMethod(channel, methodId);
    else if (!this.isLeaving) this.onUnopened(number, methodId, bytes, start, end);
  }

  /** @throws AmqpError 505 */
  onContent(number: number, kind: 'header' | 'body', bytes: Buffer, start: number, end: number): void {
    const channel = this.find(number);
    if (channel === null) throw unexpectedFrame('method frame, got non method frame instead', 0);
    if (channel.state === 'open') channel.onContent(kind, bytes, start, end);
  }

  /** Returns true if this channel keeps no reference to its body frames, because it copies or discards them. */
  isCopying(number: number): boolean {
    const channel = number <= 0 ? null : this.find(number);
    return channel !== null && channel.state === 'open' && !channel.isBusy && channel.publishing.isCopying;
  }

  /** Returns the channel that takes a publish, or null if it is closing. Hot path. @throws AmqpError 504 */
  publishingOn(number: number): Channel | null {
    const channel = this.find(number);
    if (channel === null) throw expectedChannelOpen(MethodId.basicPublish);
    return channel.state === 'open' ? channel : null;
  }

  remove(channel: Channel): void {
    if (this.last === channel) this.last = null;
    this.byNumber.delete(channel.number);
  }

  /**
   * Pauses consumers when the output is full, and resumes them when it has room. A channel that fills it again at once, as
   * with direct replies, resumes last the next time.
   */
  onOutputFlow(isOpen: boolean): void {
    const { byNumber, host } = this;
    let filling: Channel | null = null;
    for (const channel of byNumber.values()) {
      if (channel.state !== 'open') continue;
      if (isOpen) channel.onRoom();
      else channel.consuming.updateFlow();
      if (isOpen && !host.outbox.isFlowOpen) filling ??= channel;
    }
    if (filling === null || byNumber.get(filling.number) !== filling) return;
    byNumber.delete(filling.number);
    byNumber.set(filling.number, filling);
  }

  /** Called when the client has read most of its answers. */
  onAnswerRoom(): void {
    for (const channel of this.byNumber.values()) if (channel.state === 'open') channel.onRoom();
  }

  /** Called when memory becomes critical, and when it recovers. */
  onMemory(): void {
    for (const channel of this.byNumber.values()) if (channel.state === 'open') channel.consuming.updateLimit();
  }

  /** From now on, the channels take only messages that need no confirm. */
  leave(): void {
    this.isLeaving = true;
    for (const channel of this.byNumber.values()) channel.leave();
  }

  /** Stops all input and output when the connection has ended. The channels are released later. */
  end(): void {
    for (const channel of this.byNumber.values()) channel.end();
    this.unstopped = this.byNumber.values();
  }

  // Ending, after `end`.

  get remaining(): number {
    let count = 0;
    for (const { consuming } of this.byNumber.values()) {
      count += 1 + consuming.consumerCount + Math.ceil(consuming.unfinishedCount / SETTLES_PER_RELEASE);
    }
    return count;
  }

  stopSome(countMax: number): number {
    let count = 0;
    while (count < countMax) {
      const next = this.unstopped?.next();
      if (next === undefined || next.done === true) break;
      next.value.consuming.stop();
      count += 1 + next.value.consuming.consumerCount;
    }
    return count;
  }

  releaseSome(countMax: number): number {
    let count = 0;
    for (const channel of this.byNumber.values()) {
      const { consuming } = channel;
      count += Math.ceil(consuming.finishSome((countMax - count) * SETTLES_PER_RELEASE) / SETTLES_PER_RELEASE);
      if (count >= countMax) break;
      if (consuming.consumerCount > countMax - count && channel.publishing.commit?.hasSettles !== true) {
        return count + consuming.releaseSome(countMax - count);
      }
      count += 1 + consuming.consumerCount;
      channel.close();
      if (count >= countMax) break;
    }
    return count;
  }

  /** Returns the channels, except closed ones that only wait for the end of the closing handshake. */
  *listed(): IterableIterator<Channel> {
    for (const channel of this.byNumber.values()) if (channel.state !== 'closing') yield channel;
  }

  private find(number: number): Channel | null {
    const last = this.last;
    if (last !== null && last.number === number) return last;
    const channel = this.byNumber.get(number) ?? null;
    if (channel !== null) this.last = channel;
    return channel;
  }

  /** A closing channel ignores all methods except close and close-ok (behaviour 28). */
  private onClosingMethod(channel: Channel, methodId: number): void {
    if (methodId === MethodId.channelCloseOk) channel.close();
    else if (methodId === MethodId.channelClose) channel.closeAgain();
  }

  private onUnopened(number: number, methodId: number, bytes: Buffer, start: number, end: number): void {
    if (methodOf(methodId, bytes, start, end).name !== 'channel.open') throw expectedChannelOpen(methodId);
    this.open(number);
  }

  private open(number: number): void {
    const { channelMax } = this.host;
    if (channelMax !== 0 && this.byNumber.size >= channelMax) {
      const text = `number of channels opened (${channelMax}) has reached the negotiated channel_max (${channelMax})`;
      throw connectionError(ReplyCode.notAllowed, text, 0);
    }
    if (this.byNumber.size > 0) this.host.session.checkRoom('second channel of a connection');
    this.host.session.openChannel();
    this.host.gate.count(CHANNEL_INPUT_BYTES);
    this.byNumber.set(number, new Channel(number, this.host, this.leftQueues));
    const { events, identity } = this.host.session;
    events.listener?.onChannel(identity, number, true);
    this.host.send(number, { name: 'channel.open-ok' });
    this.keepPace();
  }

  private keepPace(): void {
    const { host } = this;
    if (this.byNumber.size <= this.mostOpen) return; // a reopened channel reuses the memory of a closed one
    this.mostOpen = this.byNumber.size;
    const pauseMs = this.pace.open(this.mostOpen);
    if (pauseMs === 0 || this.isPausing) return;
    this.isPausing = true;
    host.pauseReading('pace', `it opens channels by the thousand, ${this.mostOpen} so far`);
    host.timers.after(pauseMs, () => {
      this.isPausing = false;
      host.resumeReading('pace');
    });
  }
}
