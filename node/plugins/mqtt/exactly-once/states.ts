/**
 * Gives each connection the state of its QoS 2 exchanges. A persistent session keeps it in a journal; other sessions
 * keep it in memory.
 */
import { journalName } from '../../../../cluster/metadata/mqtt/apply-session.ts';
import type { Message } from '../../../../proto/entry/message.ts';
import type { Queue } from '../../../broker/queue/queue.ts';
import type { ExactlyOnceClient, ExactlyOnceRequest, QueuedDelivery } from '../interfaces/exactly-once.ts';
import { Incoming } from './incoming.ts';
import { type JournalRow, OUTGOING_KEY_MIN } from './journal.ts';
import type { JournalBroker } from './journal-log.ts';
import { discardJournal } from './journal-queue.ts';
import { Outgoing } from './outgoing.ts';
import { QueueJournal } from './queue-journal.ts';

export class ExactlyOnceStates {
  private readonly broker: JournalBroker;

  constructor(broker: JournalBroker) {
    this.broker = broker;
  }

  /**
   * Called for every connection, after its session was opened and before CONNACK.
   * @throws Refusal
   */
  async open(request: ExactlyOnceRequest, client: ExactlyOnceClient): Promise<ExactlyOnceState> {
    const { clientId, isSessionPresent, expirySeconds, hasReasonCodes } = request;
    const { identity } = request.broker;
    const queues = this.broker.internalQueues;
    if (!isSessionPresent) await discardJournal(queues, identity.vhost, clientId);
    const isResumed = isSessionPresent && queues.find(identity.vhost, journalName(clientId)) !== null;
    if (!isResumed && expirySeconds === 0) return new ExactlyOnceState(client, null, [], hasReasonCodes);
    const journal = new QueueJournal(this.broker, identity, clientId, (text) => client.fail(text));
    return new ExactlyOnceState(client, journal, isResumed ? await journal.open() : [], hasReasonCodes);
  }
}

/** Creates each direction on first use, so that a client without QoS 2 needs almost no memory. */
export class ExactlyOnceState {
  private readonly client: ExactlyOnceClient;
  private readonly journal: QueueJournal | null;
  private readonly hasReasonCodes: boolean;
  private incoming: Incoming | null = null;
  private outgoing: Outgoing | null = null;

  constructor(
    client: ExactlyOnceClient,
    journal: QueueJournal | null,
    rows: readonly JournalRow[],
    hasReasonCodes: boolean,
  ) {
    this.client = client;
    this.journal = journal;
    this.hasReasonCodes = hasReasonCodes;
    if (rows.length === 0) return;
    const received = rows.filter(({ key }) => key < OUTGOING_KEY_MIN);
    const sent = rows.filter(({ key }) => key >= OUTGOING_KEY_MIN);
    this.incoming = new Incoming(client, journal, received, hasReasonCodes);
    this.outgoing = new Outgoing(client.deliveries, journal, sent);
  }

  /** Called after CONNACK and before any delivery. Repeats the PUBREL packets of a resumed session. */
  start(): void {
    this.outgoing?.start();
  }

  onPublish(packetId: number, message: Message, isRetained: boolean): void {
    this.useIncoming().onPublish(packetId, message, isRetained);
  }

  /** Called in the order of the `forward` calls, when all queues have answered. */
  onForwarded(packetId: number, reasonCode: number): void {
    this.incoming?.onForwarded(packetId, reasonCode);
  }

  onPubrel(packetId: number): void {
    this.useIncoming().onPubrel(packetId);
  }

  /** Returns true if an earlier connection has sent the message with QoS 2. It must then keep that QoS. */
  isBegun(queue: Queue, epoch: number, position: number): boolean {
    return this.outgoing?.isBegun(queue, epoch, position) ?? false;
  }

  /**
   * Called in queue order for each message with QoS 2, possibly several times. Returns true if the client already has
   * the message. The connection then does not send it, and the state settles it.
   */
  wasReceived(delivery: QueuedDelivery): boolean {
    return this.outgoing?.wasReceived(delivery) ?? false;
  }

  /**
   * Called once when a delivery has its packet id. Returns false if the PUBLISH must wait for `sendDeferred`.
   * @param delivery null for a retained message
   */
  maySend(packetId: number, delivery: QueuedDelivery | null): boolean {
    this.outgoing ??= new Outgoing(this.client.deliveries, this.journal, []);
    return this.outgoing.maySend(packetId, delivery);
  }

  /** The client has accepted a PUBLISH. The state settles the delivery, and sends PUBREL when that is safe. */
  onPubrec(packetId: number): void {
    this.outgoing?.onPubrec(packetId);
  }

  /** The client has refused a PUBLISH, or it could not be sent. The connection settles it and frees the packet id. */
  onRefused(packetId: number): void {
    this.outgoing?.onRefused(packetId);
  }

  /** Called only after `sendPubrel`. */
  onPubcomp(packetId: number): void {
    this.outgoing?.onPubcomp(packetId);
    this.client.deliveries.freePacketId(packetId);
  }

  /** Called before the consumers are released and the session is closed. The client is not called afterwards. */
  close(): void {
    this.incoming?.close();
    this.outgoing?.close();
    this.journal?.close();
  }

  private useIncoming(): Incoming {
    this.incoming ??= new Incoming(this.client, this.journal, [], this.hasReasonCodes);
    return this.incoming;
  }
}
