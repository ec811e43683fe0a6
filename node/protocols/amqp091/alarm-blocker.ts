/**
 * Applies the alarms of the node to one connection. At the connection's first publish during an alarm, the connection
 * is paused and gets `connection.blocked`. Connections that do not publish continue. Also reports when memory is
 * critical.
 *
 * The node reads a little more input from a blocked connection, to detect `connection.close`. If it finds that method,
 * the frames before it are processed and the client gets its answer, unless memory is critical. A dead client may hold
 * the memory that caused the alarm. Blocked clients therefore get heartbeats even if they negotiated none, because a
 * failed write reveals a dead client.
 *
 * Source: behaviour 150.
 */
import { CloseSearch } from '../../../proto/amqp091/close-search.ts';
import type { FrameParser } from '../../../proto/amqp091/frame-parser.ts';
import type { Method } from '../../../proto/amqp091/methods.generated.ts';
import type { AlarmBoard, AlarmListener } from '../../broker/front-end.ts';
import type { TimerHandle, Timers } from '../timers.ts';
import type { ClientCapabilities } from './channel-host.ts';

/**
 * Interval of heartbeats to a blocked client that negotiated none. If the client has died, the second heartbeat fails.
 */
export const BLOCKED_PROBE_MS = 2000;

/** Maximum number of bytes that are read from a blocked client in search of `connection.close`. */
const LOOK_AHEAD_BYTES_MAX = 64 * 1024;

export interface AlarmBlockerOwner {
  /** The negotiated interval; 0 for none. */
  readonly heartbeatSeconds: number;
  readonly parser: Pick<FrameParser, 'unparsed' | 'stopBefore'>;
  readonly socket: { pause(): void; resume(): void };
  readonly capabilities: ClientCapabilities;
  readonly timers: Timers;
  sendHeartbeat(): void;
  sendMethod(method: Method): void;
  pauseReading(reason: string, what: string): void;
  resumeReading(reason: string): void;
  /** Called when `isMemoryCritical` has changed. */
  onMemory(): void;
}

export class AlarmBlocker implements AlarmListener {
  isBlocked = false;
  isMemoryCritical = false;
  private readonly owner: AlarmBlockerOwner;
  private readonly board: AlarmBoard;
  private isAlarmed = false;
  private isBlockedSaid = false;
  private probe: TimerHandle | null = null;
  /** Searches the input after the blocked publish. Null if the connection was blocked within a body. */
  private search: CloseSearch | null = null;

  constructor(owner: AlarmBlockerOwner, board: AlarmBoard) {
    this.owner = owner;
    this.board = board;
  }

  /** Starts to apply the alarms. Call it when the connection is open. */
  start(): void {
    this.board.subscribe(this);
    this.isAlarmed = this.board.reason !== null;
    this.isMemoryCritical = this.board.isMemoryCritical;
  }

  stop(): void {
    this.board.unsubscribe(this);
    this.probe?.cancel();
  }

  onAlarm(reason: string | null): void {
    this.isAlarmed = reason !== null;
    if (reason === null && this.isBlocked) this.unblock();
    const { isMemoryCritical } = this.board;
    if (isMemoryCritical === this.isMemoryCritical) return;
    this.isMemoryCritical = isMemoryCritical;
    this.owner.onMemory();
    this.letGoIfClosing();
  }

  /** Hot path: called for a complete message. If it returns false, the message is parsed again after the alarm. */
  mayTake(argsStart: number): boolean {
    if (this.onPublishing()) return true;
    this.owner.parser.stopBefore(argsStart);
    return false;
  }

  /** Hot path: called when content arrives. Returns false if this has blocked the connection. */
  onPublishing(): boolean {
    return !this.isAlarmed || this.isBlocked || !this.block();
  }

  /** Like `onPublishing`, for a part of a large body. The part is still accepted. */
  onBody(): void {
    if (this.isAlarmed && !this.isBlocked) this.startBlocking(null);
  }

  /** Called with input of a blocked client. The parser keeps the chunk. */
  onUnparsed(chunk: Buffer): void {
    if (this.search === null) return;
    this.search.push(chunk);
    if (this.search.bytes > LOOK_AHEAD_BYTES_MAX) this.owner.socket.pause();
    this.letGoIfClosing();
  }

  /** Unblocks a client that has sent `connection.close`, because it can't publish anything after that. */
  private letGoIfClosing(): void {
    if (!this.isBlocked || this.search?.isFound !== true || this.isMemoryCritical) return;
    this.isAlarmed = false;
    this.isBlocked = false;
    this.probe?.cancel();
    this.owner.resumeReading('alarm');
  }

  /** Returns false, without blocking, if the client has already sent `connection.close`. */
  private block(): boolean {
    const search = new CloseSearch();
    for (const bytes of this.owner.parser.unparsed) search.push(bytes);
    this.isAlarmed = !search.isFound || this.isMemoryCritical;
    if (this.isAlarmed) this.startBlocking(search);
    return this.isAlarmed;
  }

  private startBlocking(search: CloseSearch | null): void {
    const reason = this.board.reason ?? '';
    this.isBlocked = true;
    this.search = search;
    this.owner.pauseReading('alarm', reason);
    if (search !== null && search.bytes <= LOOK_AHEAD_BYTES_MAX) this.owner.socket.resume();
    if (this.owner.heartbeatSeconds === 0) this.probe = this.owner.timers.after(BLOCKED_PROBE_MS, this.onProbe);
    if (!this.owner.capabilities.connectionBlocked) return;
    this.isBlockedSaid = true;
    this.owner.sendMethod({ name: 'connection.blocked', reason });
  }

  private readonly onProbe = (): void => {
    this.owner.sendHeartbeat();
    this.probe = this.owner.timers.after(BLOCKED_PROBE_MS, this.onProbe);
  };

  private unblock(): void {
    this.isBlocked = false;
    this.probe?.cancel();
    this.owner.resumeReading('alarm');
    if (this.isBlockedSaid) this.owner.sendMethod({ name: 'connection.unblocked' });
    this.isBlockedSaid = false;
  }
}
