/**
 * A client after Open. It owns the publishers and subscriptions of its connection, and executes the frames that have no
 * response. requests.ts executes the others.
 *
 *   Connection -> Publishing -> Stream.append        ChunkReader -> Subscription -> Outbox
 */
import { Code, type FrameReader, FrameWriter, Key, RESPONSE } from '../../../../proto/stream/frames.ts';
import type { ReadGuard } from '../../../access/read-guards.ts';
import type { ChannelStatus } from '../../../broker/front-end/front-end.ts';
import type { Reader, Session } from '../../../broker/front-end/session.ts';
import { checkPermission } from '../../../broker/publishing/permissions.ts';
import type { Stream } from '../../../broker/stream/stream.ts';
import { type OwnStatus, runningState, SingleChannelClient } from '../../../network/connection-status.ts';
import { PROTOCOL, type StreamContext } from '../context.ts';
import { Declarations } from '../declarations.ts';
import type { Connection } from './connection.ts';
import { Publishing } from './publishing.ts';
import { answerRequest, checkReference } from './requests.ts';
import { readStart, type Subscription } from './subscription.ts';

export class Client extends SingleChannelClient {
  readonly context: StreamContext;
  readonly connection: Connection;
  readonly session: Session;
  readonly declarations: Declarations;
  readonly publishing: Publishing;
  /** By their id. The first one is served first when the socket has room again. */
  readonly subscriptions = new Map<number, Subscription>();
  /** Null unless a login server decides about the rights. */
  readonly guard: ReadGuard | null;
  /** The highest version of Deliver that both sides support. */
  deliverVersion = 1;

  constructor(connection: Connection, session: Session) {
    const { context } = connection;
    super(context.node.broker.clock, session.identity, connection.socket, connection.counters);
    this.context = context;
    this.connection = connection;
    this.session = session;
    this.declarations = new Declarations(context.parts, context.node.timers, session);
    this.publishing = new Publishing(this);
    const reader: Reader = {
      reads: () => Array.from(this.subscriptions.values(), ({ stream }) => stream.definition),
      onRightWithdrawn: (refusal) => connection.fail(refusal),
    };
    session.watch.readers.add(reader);
    this.guard = session.guardReads(reader, () => {
      if (!connection.isEnded && session.watch.readers.has(reader)) this.onOutputRoom();
    });
    session.watch.waiters.add({
      waitingFor: (isServedElsewhere) => {
        const users = [...this.subscriptions.values(), ...this.publishing.publishers.values()];
        return users.some(({ stream }) => isServedElsewhere(stream)) ? 0 : null;
      },
    });
  }

  /**
   * Executes a frame other than Publish. Returns null if it is complete, and otherwise a promise.
   * @throws the errors of FrameReader; Undecided, after which the call can be repeated
   */
  execute(key: number, frame: FrameReader): Promise<void> | null {
    switch (key) {
      case Key.credit:
        return this.addCredit(frame.u8(), frame.u16());
      case Key.storeOffset:
        return this.storeOffset(frame.string(), frame.string(), frame.bigU64());
      case Key.consumerUpdate | RESPONSE:
        return this.onConsumerUpdated(frame.u32(), frame.u16(), frame);
      case Key.saslAuthenticate:
        return this.connection.handshake.renew(this, frame.u32(), frame.string(), frame.binary());
      default:
        return answerRequest(this, key, frame);
    }
  }

  private addCredit(id: number, credit: number): null {
    const subscription = this.subscriptions.get(id);
    if (subscription !== undefined) {
      subscription.addCredit(credit);
      return null;
    }
    const response = new FrameWriter(Key.credit | RESPONSE);
    response.u16(this.connection.counted(Code.subscriptionIdDoesNotExist));
    response.u8(id);
    this.connection.send(response.finish());
    return null;
  }

  /** StoreOffset has no response, so a refusal appears only in the log and the metrics. */
  private storeOffset(reference: string, name: string, offset: bigint): Promise<void> | null {
    const refuse = (error: unknown): void => void this.connection.counted(this.connection.codeOf(error));
    try {
      checkReference(reference, 1);
      checkPermission(this.identity, 'read', 'queue', name);
    } catch (error) {
      refuse(error);
      return null;
    }
    const store = (stream: Stream): void => stream.storeOffset(reference, offset);
    const known = this.declarations.known(name);
    if (known === null) return this.declarations.stream(name, 'read').then(store, refuse);
    store(known);
    return null;
  }

  private onConsumerUpdated(correlationId: number, code: number, frame: FrameReader): null {
    const start = code === Code.ok && frame.remaining > 0 ? readStart(frame) : null;
    for (const subscription of this.subscriptions.values()) subscription.onUpdated(correlationId, start);
    return null;
  }

  onOutputRoom(): void {
    for (const subscription of [...this.subscriptions.values()]) {
      if (!this.connection.outbox.isFlowOpen) return;
      if (!this.subscriptions.delete(subscription.id)) continue;
      this.subscriptions.set(subscription.id, subscription);
      subscription.onReadable();
    }
  }

  /** Ends all publishers and subscriptions of a stream. After MetadataUpdate, clients create them again if they can. */
  onStreamLost(stream: Stream): void {
    this.publishing.endAllOf(stream);
    for (const subscription of this.subscriptions.values()) if (subscription.stream === stream) subscription.close();
    const update = new FrameWriter(Key.metadataUpdate);
    update.u16(this.connection.counted(Code.streamNotAvailable));
    update.string(stream.definition.name);
    this.connection.send(update.finish());
  }

  release(): void {
    this.context.node.broker.connections.remove(this);
    this.guard?.close();
    this.publishing.close();
    for (const subscription of this.subscriptions.values()) subscription.close();
    void this.session.close();
  }

  // ClientConnection.

  close(text: string): void {
    this.connection.endBecause(text);
  }

  protected describe(): OwnStatus {
    const { handshake, input, outbox } = this.connection;
    const { heldBy, isBlocked, publishers } = this.publishing;
    const hasAlarm = this.context.node.broker.alarms.reason !== null || isBlocked || input.bodyHeldBy !== null;
    return {
      protocol: PROTOCOL,
      authMechanism: handshake.mechanism,
      state: runningState(hasAlarm, heldBy !== null),
      heldBy,
      heartbeatSeconds: handshake.heartbeatSeconds,
      frameMax: handshake.frameMax,
      sendPendingBytes: outbox.unsentBytes,
      clientProperties: handshake.clientProperties,
      details: () => ({ publishers: publishers.size, subscriptions: this.subscriptions.size }),
    };
  }

  protected describeChannel(): Partial<ChannelStatus> {
    const { heldBy, unconfirmedCount } = this.publishing;
    return {
      consumers: this.subscriptions.size,
      unconfirmed: unconfirmedCount,
      state: heldBy === null ? 'running' : 'flow',
    };
  }
}
