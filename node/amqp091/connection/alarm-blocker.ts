/**
 * Applies the alarms of the node to one connection. At the connection's first publish during an alarm, the connection
 * is paused and gets `connection.blocked`. Connections that do not publish continue. Also reports when memory is
 * critical.
 *
 * An alarm that blocks only some queues applies in the same way, from the first publish to such a queue until that message
 * can be passed on.
 *
 * Acknowledgements free the disk. So a consumer's connection is read further while its messages wait for a disk, up to a
 * limit. That needs confirms: without them, a restart would lose a waiting result whose job is acknowledged.
 *
 * The node reads a little more input from a blocked connection, to detect that the client is closing. If it finds
 * `connection.close` or a step before it (`basic.cancel`, `channel.close`), the frames up to there are processed and the
 * client gets its answer, unless memory is critical. A client may go on publishing after such a step, so the bytes that
 * pass in this way are limited for each alarm.
 *
 * Source: behaviour 150.
 */
import { CloseSearch } from '../../../proto/amqp091/close-search.ts';
import { LazyMap } from '../../../proto/base/collections/lazy-map.ts';
import type { AlarmBoard, AlarmListener } from '../../broker/alarms/alarm-board.ts';
import type { PeerBlock } from '../../broker/alarms/peer-alarms.ts';
import { type Prober, PublishWait } from '../../network/input/publish-wait.ts';
import type { Connection } from './connection.ts';

/** Maximum number of bytes that are read from a blocked client in search of `connection.close`. */
const LOOK_AHEAD_BYTES_MAX = 64 * 1024;
/** When this many bytes have passed before closing steps during one alarm, further steps wait. */
const PASSED_BYTES_MAX = 64 * 1024;
/** The reason in connection.blocked is a short string. Names of nodes are ASCII. */
const REASON_LENGTH_MAX = 255;

type PublishMode = 'plain' | 'confirm' | 'tx';

const isOfDisk = (reason: string): boolean => reason.startsWith('low on disk');

export class AlarmBlocker implements AlarmListener, Prober {
  isMemoryCritical = false;
  private readonly connection: Connection;
  private readonly board: AlarmBoard;
  private readonly publishWait: PublishWait;
  /** The channels, open or closed, whose messages wait for a blocked queue, and the bodies that are held. */
  private readonly peerBlocks = new LazyMap<object, { readonly block: PeerBlock; readonly mode: PublishMode }>();
  private isStopped = false;
  private isAlarmed = false;
  private isBlockedSaid = false;
  /** Searches the input after the blocked publish. Null if the connection was blocked within a body. */
  private search: CloseSearch | null = null;
  /** Size of the blocked publish, if the search begins after it. */
  private publishBytes = 0;
  private passedBytes = 0;

  constructor(connection: Connection, board: AlarmBoard) {
    this.connection = connection;
    this.board = board;
    this.publishWait = new PublishWait(connection.context, null, this);
  }

  get isBlocked(): boolean {
    return this.publishWait.heldBy !== null;
  }

  /** The oldest alarm for which a message of this connection waits. */
  get peerBlock(): PeerBlock | null {
    const [first] = this.peerBlocks.values();
    return first?.block ?? null;
  }

  private get reason(): string | null {
    return this.board.reason ?? this.peerBlock?.what ?? null;
  }

  /** True if a blocked client may not leave more messages behind, even if it closes. */
  private get isOutOfRoom(): boolean {
    return this.isMemoryCritical || (this.peerBlocks.size > 0 && this.waiting.isFull);
  }

  private get waiting(): { readonly isFull: boolean; readonly isHalfFull: boolean } {
    return this.connection.context.broker.waitingMemory.of(this.connection.identity.vhost);
  }

  /** True if a further publish blocks the connection. */
  private get stopsPublish(): boolean {
    if (!this.isAlarmed || this.isBlocked) return false;
    if (!this.connection.channelSet.isConsuming || this.waiting.isHalfFull) return true;
    for (const { block, mode } of this.peerBlocks.values())
      if (mode !== 'confirm' || !isOfDisk(block.what)) return true;
    return this.board.reason !== null && !isOfDisk(this.board.reason);
  }

  /** Starts to apply the alarms. Call it when the connection is open. */
  start(): void {
    this.board.subscribe(this);
    this.isAlarmed = this.board.reason !== null;
    this.isMemoryCritical = this.board.isMemoryCritical;
  }

  stop(): void {
    this.board.unsubscribe(this);
    this.isStopped = true;
    this.isAlarmed = false;
    this.unblock(); // the client may have to answer connection.close
  }

  onPeerBlock(waiter: object, block: PeerBlock | null, mode: PublishMode): void {
    if (this.isStopped) return;
    if (block === null) this.peerBlocks.delete(waiter);
    else this.peerBlocks.set(waiter, { block, mode });
    this.onAlarm();
    if (block === null) return;
    // The client may send nothing more until it has its confirm.
    this.sayBlocked();
    const { channelSet, parser } = this.connection;
    const mustStop = this.waiting.isFull || mode === 'tx' || (mode === 'plain' && channelSet.isConsuming);
    if (this.isBlocked || !mustStop) return;
    if (this.waiting.isFull || !parser.isBetweenFrames) this.startBlocking(null);
    else this.block(0);
  }

  onAlarm(): void {
    this.isAlarmed = this.reason !== null;
    if (!this.isAlarmed) this.onAlarmEnd();
    const { isMemoryCritical } = this.board;
    if (isMemoryCritical === this.isMemoryCritical) return;
    this.isMemoryCritical = isMemoryCritical;
    this.connection.channelSet.onMemory();
    this.letGoIfClosing();
  }

  /** Hot path: called for a complete message. If it returns false, the message is parsed again after the alarm. */
  mayTake(argsStart: number, bodyEnd: number): boolean {
    if (this.onPublishing(bodyEnd - argsStart)) return true;
    this.connection.parser.stopBefore(argsStart);
    return false;
  }

  /**
   * Hot path: called when content arrives. Returns false if this has blocked the connection.
   * @param publishBytes the parsed bytes of the message
   */
  onPublishing(publishBytes = 0): boolean {
    return !this.stopsPublish || !this.block(publishBytes);
  }

  /** Called for basic.cancel and channel.close. The alarm applies to the publishes after them. */
  onClosingStep(): void {
    this.isAlarmed = this.reason !== null;
  }

  /** Like `onPublishing`, for a part of a large body. The part is still accepted. */
  onBody(): void {
    if (this.stopsPublish) this.startBlocking(null);
  }

  /** Called with input of a blocked client. The parser keeps the chunk. */
  onUnparsed(chunk: Buffer): void {
    if (this.search === null) return;
    this.search.push(chunk);
    if (this.search.bytes > LOOK_AHEAD_BYTES_MAX) this.connection.socket.pause();
    this.letGoIfClosing();
  }

  probe(): void {
    if (this.connection.heartbeatSeconds === 0) this.connection.sendHeartbeat();
  }

  private letGoIfClosing(): void {
    if (this.isBlocked && this.search !== null && this.passIfClosing(this.search)) this.unblock();
  }

  /** Returns false, without blocking, if the client is already closing. */
  private block(publishBytes: number): boolean {
    const search = new CloseSearch(this.connection.version);
    for (const bytes of this.connection.parser.unparsed) search.push(bytes);
    this.publishBytes = publishBytes;
    if (this.passIfClosing(search)) return false;
    this.startBlocking(search);
    return true;
  }

  /** Suspends the alarm and returns true, if the input may be processed up to the method that the search has found. */
  private passIfClosing({ isFound, stepAt }: CloseSearch): boolean {
    if (this.isOutOfRoom || !(isFound || (stepAt >= 0 && this.passedBytes < PASSED_BYTES_MAX))) return false;
    if (stepAt >= 0) this.passedBytes += this.publishBytes + stepAt;
    this.isAlarmed = false;
    return true;
  }

  private startBlocking(search: CloseSearch | null): void {
    const { connection } = this;
    const what = this.reason ?? '';
    this.publishWait.begin(what);
    this.search = search;
    connection.pauseReading('alarm', what);
    if (search !== null && search.bytes <= LOOK_AHEAD_BYTES_MAX) connection.socket.resume();
    this.sayBlocked();
  }

  private sayBlocked(): void {
    const { connection } = this;
    if (!connection.capabilities.connectionBlocked || this.isBlockedSaid) return;
    this.isBlockedSaid = true;
    connection.sendMethod({ name: 'connection.blocked', reason: (this.reason ?? '').slice(0, REASON_LENGTH_MAX) });
  }

  private unblock(): void {
    this.publishWait.end();
    this.connection.resumeReading('alarm');
  }

  private onAlarmEnd(): void {
    this.unblock();
    this.passedBytes = 0;
    if (this.isBlockedSaid) this.connection.sendMethod({ name: 'connection.unblocked' });
    this.isBlockedSaid = false;
  }
}
