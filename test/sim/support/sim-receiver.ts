/**
 * A simulated client that consumes with credit, using the CreditSubscription of the front-end. It changes its credit at
 * random times, and asks for drains and echoes. A CreditAccount checks what it gets.
 */

import { Refusal } from '../../../node/broker/base/refusal.ts';
import { type Queue, SettleOutcome } from '../../../node/broker/queue/queue.ts';
import { CreditSubscription } from '../../../node/network/consuming/credit-subscription.ts';
import type { Message } from '../../../proto/entry/message.ts';
import type { HeldMessage } from '../../../proto/peer/queue-frames.ts';
import { CreditAccount } from './ledger.ts';
import type { SimConnection } from './sim-connection.ts';
import { AGAIN_MS, Taker } from './sim-consumer.ts';
import type { ClientWorld } from './sim-publisher.ts';

class Link extends CreditSubscription {
  readonly account: CreditAccount;
  readonly connection: SimConnection;
  private readonly world: ClientWorld;
  private readonly owner: SimReceiver;

  constructor(world: ClientWorld, owner: SimReceiver, connection: SimConnection, queue: Queue) {
    const own = { consumerTag: 't', isAutoAck: false, prefetch: 0, ackTimeoutMs: 0 } as const;
    super(connection, connection.session, queue, own);
    this.owner = owner;
    this.connection = connection;
    this.world = world;
    this.account = new CreditAccount(world);
  }

  override subscribe(): Promise<void> {
    const subscribed = super.subscribe();
    this.world.onPromise(this.connection.part, subscribed);
    return subscribed;
  }

  override onDelivery(...delivery: Parameters<CreditSubscription['onDelivery']>): void {
    this.account.onArrival();
    super.onDelivery(...delivery);
  }

  protected deliver(epoch: number, position: number, message: Message, isRedelivered: boolean): void {
    this.account.onDelivery();
    this.owner.receive(this, { epoch, position }, message, isRedelivered);
  }

  protected onCreditState(available: number, drained: number): void {
    this.account.onAnswer(available, drained);
  }

  onLost(error: unknown): void {
    if (!(error instanceof Refusal)) throw error;
    this.owner.replace(this);
  }

  protected wantsDeliveries(): boolean {
    return true;
  }

  onAckTimeout(): void {}
}

export class SimReceiver extends Taker {
  private link: Link | null = null;
  /** A patient client never lowers its credit, and waits for the answer to each drain or echo. */
  private readonly isPatient = this.random.oneIn(2);

  /** The drain or echo for which a patient client waits, or null. */
  get awaited(): object | null {
    return this.isPatient ? (this.link?.account.question ?? null) : null;
  }

  protected begin(connection: SimConnection): void {
    const queue = connection.find(this.plan.name);
    if (queue === null) {
      connection.later(AGAIN_MS, () => this.begin(connection));
      return;
    }
    const link = new Link(this.world, this, connection, queue);
    this.link = link;
    link.subscribe().catch((error: unknown) => link.onLost(error));
    this.grant(link);
  }

  protected forget(): void {
    this.link = null;
  }

  private grant(link: Link): void {
    const { random } = this;
    if (this.link !== link) return;
    if (this.awaited === null) {
      const credit = Math.max(random.pick([0, 1, 3, 20]), this.isPatient ? link.credit : 0);
      const [isDrain, isEcho] = [random.oneIn(4), random.oneIn(8)];
      link.account.onGrant(credit, isDrain, isEcho);
      link.setCredit(credit, isDrain, isEcho);
    }
    if (random.oneIn(200)) this.replace(link);
    else link.connection.later(random.pick([0.2, 5, 60]), () => this.grant(link));
  }

  receive(link: Link, place: HeldMessage, message: Message, isRedelivered: boolean): void {
    const { connection, holder } = link;
    const copy = this.take(message, place, isRedelivered, connection, holder);
    if (copy === null) return;
    this.settleLater(copy, connection, holder, place, (outcome) => {
      const change = { isFailed: true, isUndeliverable: outcome === SettleOutcome.reject, annotations: null };
      if (outcome === SettleOutcome.accept || this.random.oneIn(2)) link.settle(place.epoch, place.position, outcome);
      else link.modify(place.epoch, place.position, change);
    });
  }

  /** Detaches the link, and attaches another one later. */
  replace(link: Link): void {
    if (this.link !== link) return;
    const { connection } = link;
    this.link = null;
    this.world.ledger.onReleased(connection, link.holder);
    link.release();
    connection.later(AGAIN_MS, () => this.begin(connection));
  }

  override stop(): void {
    super.stop();
    if (this.link !== null) this.replace(this.link);
    if (this.connection !== null) this.connection.isOpen = false;
  }
}
