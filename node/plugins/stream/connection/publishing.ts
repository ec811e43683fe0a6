/**
 * The publishers of one connection. A Publish frame becomes one `append`, and only its publishing ids are kept. The
 * confirms of a turn are written as one frame for each publisher.
 *
 * Back-pressure stops the input after a frame. An alarm stops it before a Publish, so connections that only consume
 * continue.
 */
import { copyBytes } from '../../../../proto/base/bytes/copy-bytes.ts';
import { writeU32BE } from '../../../../proto/base/bytes/integers.ts';
import { type Flushable, TurnStage } from '../../../../proto/base/time/turn-queue.ts';
import { chunkEntryRecords } from '../../../../proto/stream/chunk.ts';
import { readPublish } from '../../../../proto/stream/frame-parser.ts';
import { Code, FrameWriter, Key, StreamError } from '../../../../proto/stream/frames.ts';
import type { AlarmListener } from '../../../broker/alarms/alarm-board.ts';
import type { PeerAlarmWatcher } from '../../../broker/alarms/peer-alarms.ts';
import type { Refusal } from '../../../broker/base/refusal.ts';
import type { PublishMeters } from '../../../broker/meters/broker-meters.ts';
import { permissionRefusal } from '../../../broker/publishing/permissions.ts';
import { queueWithNode } from '../../../broker/publishing/publish-line.ts';
import { PublishOutcome, type PublishSink, type Queue } from '../../../broker/queue/queue.ts';
import { APPEND_ENTRIES_MAX, type Stream } from '../../../broker/stream/stream.ts';
import { type Prober, PublishWait } from '../../../network/input/publish-wait.ts';
import type { WaitReason } from '../../../network/input/reading-gate.ts';
import { PROTOCOL } from '../context.ts';
import { invalid } from '../declarations.ts';
import type { Client } from './client.ts';

const ID_BYTES = 8;
/** The bytes of PublishConfirm and PublishError before the first id. */
const ANSWER_HEAD_BYTES = 13;
/** Maximum size of these frames, unless the client has asked for less. */
const ANSWER_BYTES_MAX = 64 * 1024;

export class Publishing implements AlarmListener, PeerAlarmWatcher, Prober {
  readonly publishers = new Map<number, Publisher>();
  readonly client: Client;
  readonly meters: PublishMeters;
  unconfirmedCount = 0;
  /** Publishers whose stream has asked for a pause. */
  readonly paused = new Set<Publisher>();
  private readonly publishWait: PublishWait;
  /** The back-pressure for which the input is stopped. */
  private throttle: WaitReason | null = null;
  /** The stream for which a Publish waits during the alarm of another node. */
  private blockedStream: Stream | null = null;

  constructor(client: Client) {
    this.client = client;
    this.publishWait = new PublishWait(client.context.node, this, this);
    this.meters = client.context.parts.broker.meters.ofProtocol(PROTOCOL);
  }

  /** True while a Publish waits for the end of an alarm. */
  get isBlocked(): boolean {
    return this.publishWait.heldBy !== null;
  }

  /** The alarm or back-pressure for which the input waits. */
  get heldBy(): WaitReason | null {
    return this.publishWait.heldBy ?? this.throttle ?? this.client.connection.input.bodyHeldBy;
  }

  /** @throws StreamError, Refusal */
  declare(id: number, reference: string, stream: Stream): void {
    const { session, connection } = this.client;
    if (this.publishers.has(id)) throw invalid(`publisher id ${id} is in use`);
    for (const other of this.publishers.values()) {
      if (reference === '' || other.reference !== reference || other.stream !== stream) continue;
      throw invalid(`publisher name '${reference}' is in use on this connection`);
    }
    session.checkRoom('publisher');
    if (!connection.isEnded) this.publishers.set(id, new Publisher(this, id, reference, stream));
  }

  /** Deletes a publisher after its last confirm, because the client may use the id again. */
  async delete(id: number): Promise<void> {
    const publisher = this.publishers.get(id);
    if (publisher === undefined) throw noPublisher(id);
    await publisher.whenAnswered();
    publisher.close();
  }

  /**
   * Executes Publish. Hot path.
   * @returns null, or a promise after which the call must be repeated
   * @throws StreamError if the frame is invalid; Undecided
   */
  publish(version: number, bytes: Buffer, start: number, end: number): Promise<void> | null {
    const { node, settings } = this.client.context;
    if (node.broker.alarms.reason !== null) return this.block(node.broker.alarms.reason);
    const frame = readPublish(version, bytes, start, end, node.settings.maxMessageBytes, settings.subEntryBytesMax);
    const { publisherId, places, filterValues, refused } = frame;
    const publisher = this.publishers.get(publisherId);
    const peerAlarm = publisher === undefined ? null : this.peerAlarmOf(publisher.stream);
    if (peerAlarm !== null) return this.block(peerAlarm, publisher!.stream);
    const refusal = publisher === undefined ? noPublisher(publisherId) : publisher.refusal();
    if (refused !== null) {
      this.client.connection.codeOf(new StreamError(refused.codes[0]!, refused.text));
      this.sendErrors(publisherId, idsAt(bytes, refused.idPlaces, 1), refused.codes);
    }
    if (refusal !== null) {
      this.sendErrors(publisherId, idsAt(bytes, places, 3), this.client.connection.codeOf(refusal));
    } else if (places.length > APPEND_ENTRIES_MAX * 3) {
      for (let from = 0; from * 3 < places.length; from += APPEND_ENTRIES_MAX) {
        const to = from + APPEND_ENTRIES_MAX;
        publisher!.append(bytes, places.slice(from * 3, to * 3), filterValues?.slice(from, to) ?? null);
      }
    } else if (places.length > 0) {
      publisher!.append(bytes, places, filterValues);
    }
    this.updateFlow();
    return null;
  }

  /** Stops or continues the input, by the number of unconfirmed messages and the wishes of the streams. */
  updateFlow(): void {
    const { connection, context } = this.client;
    const { unconfirmedMax, unblockingCredits } = context.settings;
    const wasThrottled = this.throttle !== null;
    const neededCredits = wasThrottled ? Math.min(unblockingCredits, unconfirmedMax) : 1;
    const isThrottled = this.paused.size > 0 || unconfirmedMax - this.unconfirmedCount < neededCredits;
    if (isThrottled === wasThrottled) return;
    const what = isThrottled ? this.pauseReason : '';
    this.throttle = isThrottled ? { what, sinceMs: context.node.broker.clock.wallMs() } : null;
    if (isThrottled) connection.input.pause('flow', what);
    else connection.input.resume('flow');
  }

  /** Names the stream that has asked for a pause, or else the one with the most unconfirmed messages. */
  private get pauseReason(): string {
    const waitingOf = ({ published, confirmed, errored }: Publisher): number => published - confirmed - errored;
    const candidates = [...(this.paused.size > 0 ? this.paused : this.publishers.values())];
    const [slowest] = candidates.sort((a, b) => waitingOf(b) - waitingOf(a));
    return `back-pressure from ${slowest === undefined ? 'a stream' : queueWithNode(slowest.stream)}`;
  }

  /** Writes PublishConfirm for lists of ids. Hot path. */
  sendConfirms(publisherId: number, lists: readonly Buffer[]): void {
    const { outbox, counters } = this.client.connection;
    const ids = lists.length === 1 ? lists[0]! : Buffer.concat(lists);
    const stepBytes = this.answerEntriesMax(ID_BYTES) * ID_BYTES;
    for (let from = 0; from < ids.length; from += stepBytes) {
      const bytes = Math.min(stepBytes, ids.length - from);
      outbox.reserve(ANSWER_HEAD_BYTES + bytes);
      const { buffer, at } = outbox;
      writeU32BE(buffer, at, ANSWER_HEAD_BYTES - 4 + bytes);
      writeU32BE(buffer, at + 4, (Key.publishConfirm << 16) | 1);
      buffer[at + 8] = publisherId;
      copyBytes(buffer, writeU32BE(buffer, at + 9, bytes / ID_BYTES), ids, from, from + bytes);
      counters.sentFrames++;
      outbox.wrote(ANSWER_HEAD_BYTES + bytes);
    }
  }

  /** Writes PublishError. @param codes one for all ids, or one for each */
  sendErrors(publisherId: number, ids: Buffer, codes: Code | readonly Code[]): void {
    const { connection } = this.client;
    const count = ids.length / ID_BYTES;
    const step = this.answerEntriesMax(ID_BYTES + 2);
    const publisher = this.publishers.get(publisherId);
    if (publisher !== undefined) publisher.errored += count;
    for (let from = 0; from < count; from += step) {
      const to = Math.min(from + step, count);
      const frame = new FrameWriter(Key.publishError);
      frame.u8(publisherId);
      frame.i32(to - from);
      for (let index = from; index < to; index++) {
        frame.raw(ids, index * ID_BYTES, (index + 1) * ID_BYTES);
        frame.u16(connection.counted(typeof codes === 'number' ? codes : codes[index]!));
      }
      connection.send(frame.finish());
    }
  }

  /** Makes the publishers check their permission again. */
  forgetPermissions(): void {
    for (const publisher of this.publishers.values()) publisher.checkedGeneration = -1;
  }

  endAllOf(stream: Stream): void {
    for (const publisher of this.publishers.values()) if (publisher.stream === stream) publisher.close();
  }

  close(): void {
    for (const publisher of this.publishers.values()) publisher.close();
    this.unblock();
  }

  /** See `BodyReader`. */
  mustWait(publisherId: number): boolean {
    const publisher = this.publishers.get(publisherId);
    return publisher !== undefined && this.peerAlarmOf(publisher.stream) !== null;
  }

  onAlarm(reason: string | null): void {
    if (reason === null && this.blockedStream === null) this.unblock();
  }

  onPeerAlarms(): void {
    if (this.blockedStream === null || this.peerAlarmOf(this.blockedStream) === null) this.unblock();
  }

  probe(): void {
    this.client.connection.sendHeartbeat();
  }

  /** Hot path. */
  private peerAlarmOf({ definition }: Stream): string | null {
    const { peerAlarms, topology } = this.client.context.parts.broker;
    return peerAlarms.isAny ? peerAlarms.reasonFor(topology.queuesById.get(definition.id) ?? null, 'client') : null;
  }

  private unblock(): void {
    this.client.context.node.broker.peerAlarms.unwatch(this);
    this.publishWait.end();
  }

  private block(what: string, stream: Stream | null = null): Promise<void> {
    const { context, connection } = this.client;
    this.blockedStream = stream;
    if (stream !== null) context.node.broker.peerAlarms.watch(this);
    const ended = this.publishWait.wait(what);
    if (connection.input.endCause !== null) connection.end();
    return ended;
  }

  private answerEntriesMax(entryBytes: number): number {
    const frameBytes = Math.min(this.client.connection.handshake.frameMax || ANSWER_BYTES_MAX, ANSWER_BYTES_MAX);
    return Math.max(Math.floor((frameBytes - ANSWER_HEAD_BYTES) / entryBytes), 1);
  }
}

export class Publisher implements PublishSink, Flushable {
  readonly turnStage = TurnStage.confirms;
  isDirty = false;
  readonly id: number;
  /** The name for deduplication, or ''. */
  readonly reference: string;
  readonly stream: Stream;
  /** Numbers of publishing ids. A sub-entry has one. */
  published = 0;
  confirmed = 0;
  errored = 0;
  /** The generation of the topology for which `lastRefusal` is valid. */
  checkedGeneration = -1;
  private readonly owner: Publishing;
  private readonly endWatch: () => void;
  private readonly idsByToken = new Map<number, Buffer>();
  private accepted: Buffer[] = [];
  private lastToken = 0;
  private lastRefusal: Refusal | null = null;
  private onAnswered: (() => void) | null = null;
  private isClosed = false;

  constructor(owner: Publishing, id: number, reference: string, stream: Stream) {
    this.owner = owner;
    this.id = id;
    this.reference = reference;
    this.stream = stream;
    this.endWatch = stream.watch(() => this.isClosed || owner.client.onStreamLost(stream));
  }

  /** Returns why the user may not write to the stream, or null. @throws Undecided */
  refusal(): Refusal | null {
    const { context, identity } = this.owner.client;
    const { generation } = context.parts.broker.topology;
    if (generation !== this.checkedGeneration) {
      this.lastRefusal = permissionRefusal(identity, 'write', 'queue', this.stream.definition.name);
      if (this.lastRefusal?.kind !== 'unavailable') this.checkedGeneration = generation;
    }
    return this.lastRefusal;
  }

  /** Hot path. */
  append(bytes: Buffer, places: readonly number[], filterValues: readonly (string | null)[] | null): void {
    const { owner } = this;
    const ids = idsAt(bytes, places, 3);
    if (this.isClosed) {
      owner.sendErrors(this.id, ids, Code.streamNotAvailable);
      return;
    }
    const { meters, client } = owner;
    let records = 0;
    for (let i = 0; i < places.length; i += 3) {
      const at = places[i + 1]!;
      records += chunkEntryRecords(bytes, at);
      if (bytes[at]! < 0x80) meters.bodyBytes.observe(places[i + 2]! - at - 4);
    }
    const count = places.length / 3;
    meters.routed += records;
    client.channel.counters.publish += count;
    client.channel.counters.publishToConfirm += count;
    this.published += count;
    owner.unconfirmedCount += count;
    this.idsByToken.set(++this.lastToken, ids);
    this.stream.append({ name: this.reference, bytes, places, filterValues }, this, this.lastToken);
  }

  onPublished(_queue: Queue, token: number, outcome: PublishOutcome): void {
    const ids = this.idsByToken.get(token);
    if (ids === undefined) return; // the publisher was closed
    const { client } = this.owner;
    if (outcome !== PublishOutcome.accepted) {
      // The publisher must end. If later ids were stored, a repetition of these would count as duplicates.
      client.onStreamLost(this.stream);
      return;
    }
    this.idsByToken.delete(token);
    this.accepted.push(ids);
    client.context.node.broker.turn.markDirty(this);
  }

  onFlow(_queue: Queue, isOpen: boolean): void {
    if (isOpen || this.isClosed) this.owner.paused.delete(this);
    else this.owner.paused.add(this);
    this.owner.updateFlow();
  }

  flush(): void {
    const { owner, accepted } = this;
    if (accepted.length === 0) return;
    this.accepted = [];
    let count = 0;
    for (const ids of accepted) count += ids.length / ID_BYTES;
    this.confirmed += count;
    owner.unconfirmedCount -= count;
    owner.client.channel.counters.confirm += count;
    if (!owner.client.connection.isEnded) owner.sendConfirms(this.id, accepted);
    owner.updateFlow();
    if (this.idsByToken.size === 0) this.onAnswered?.();
  }

  /** Resolves when all messages have their result, or when the publisher is closed. */
  whenAnswered(): Promise<void> {
    return new Promise((resolve) => {
      this.onAnswered = resolve;
      if (this.idsByToken.size === 0) resolve();
    });
  }

  /** Answers the remaining messages with an error. They may still be stored. */
  close(): void {
    if (this.isClosed) return;
    const { owner } = this;
    this.isClosed = true;
    this.flush();
    for (const ids of this.idsByToken.values()) {
      owner.unconfirmedCount -= ids.length / ID_BYTES;
      if (!owner.client.connection.isEnded) owner.sendErrors(this.id, ids, Code.streamNotAvailable);
    }
    this.idsByToken.clear();
    this.endWatch();
    owner.publishers.delete(this.id);
    owner.paused.delete(this);
    owner.updateFlow();
    this.onAnswered?.();
  }
}

/** Copies the publishing ids at every `step`th place. Hot path. */
function idsAt(bytes: Buffer, places: readonly number[], step: number): Buffer {
  const ids = Buffer.allocUnsafe((places.length / step) * ID_BYTES);
  let at = 0;
  for (let i = 0; i < places.length; i += step) at = copyBytes(ids, at, bytes, places[i]!, places[i]! + ID_BYTES);
  return ids;
}

function noPublisher(id: number): StreamError {
  return new StreamError(Code.publisherDoesNotExist, `no publisher ${id}`);
}
