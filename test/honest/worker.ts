/** A client that handles one message after the other, at its pace, and a worker that does so with jobs. */
import type { Delivery, Reader, Subscription } from './clients.ts';
import type { Application, Workers } from './installation.ts';
import { bodyOf, type JobList } from './jobs.ts';

/** What the clients of an application report to it. */
export interface Owner {
  /** Resolves when the other applications are served. From then on, every client is quick. */
  readonly released: Promise<void>;
  readonly isReleased: boolean;
  /** Waits for this time on the probe's clock, or for the release. */
  work(ms: number): Promise<void>;
  onProgress(): void;
  onError(error: unknown): void;
}

export class Inbox<Item> {
  private readonly owner: Owner;
  private readonly manner: Pick<Workers, 'pace' | 'workMs'>;
  private readonly handle: (item: Item) => Promise<void> | void;
  private items: Item[] = [];
  private reader: Reader | null = null;
  private isWorking = false;

  constructor(owner: Owner, manner: Inbox<Item>['manner'], handle: Inbox<Item>['handle']) {
    this.owner = owner;
    this.manner = manner;
    this.handle = handle;
  }

  /** The work begins only now, because a client that does not read could not finish subscribing. */
  open(reader: Reader): void {
    this.reader = reader;
    this.wake();
  }

  add(item: Item): void {
    // A slow client would keep the play from noticing that the broker has come to rest.
    if (this.manner.pace !== 'slow' || this.owner.isReleased) this.owner.onProgress();
    this.items.push(item);
    this.wake();
  }

  private wake(): void {
    if (this.reader !== null && !this.isWorking) this.work(this.reader).catch((error) => this.owner.onError(error));
  }

  private async work(reader: Reader): Promise<void> {
    const { owner, manner } = this;
    this.isWorking = true;
    while (this.items.length > 0) {
      const { items } = this;
      this.items = [];
      const isAway = !owner.isReleased && (manner.pace === 'slow' || manner.pace === 'busy');
      if (isAway) reader.setReading(false);
      for (const item of items) {
        if (!owner.isReleased && manner.pace !== 'quick') {
          await (manner.pace === 'slow' ? owner.work(manner.workMs) : owner.released);
        }
        await this.handle(item);
      }
      if (isAway) reader.setReading(true);
    }
    this.isWorking = false;
  }
}

export class Worker {
  readonly inbox: Inbox<Delivery>;
  private readonly application: Application;
  private readonly jobs: JobList;
  private readonly owner: Owner;
  private subscription: Subscription | null = null;
  private finished: Delivery[] = [];
  private kept: Delivery | null = null;

  constructor(application: Application, jobs: JobList, owner: Owner) {
    this.application = application;
    this.jobs = jobs;
    this.owner = owner;
    this.inbox = new Inbox(owner, application.workers, (delivery) => this.handle(delivery));
  }

  start(subscription: Subscription): void {
    this.subscription = subscription;
    this.inbox.open(subscription);
  }

  /** Acknowledges an incomplete batch, and the job that it has kept. */
  flush(): void {
    if (this.kept !== null) this.finished.unshift(this.kept);
    this.kept = null;
    this.acknowledge();
  }

  private async handle(delivery: Delivery): Promise<void> {
    const { jobs } = this;
    const { workers, replies } = this.application;
    const index = jobs.indexOf(delivery.id);
    if (index !== null && !delivery.body.equals(jobs.bodyOf(index))) throw new Error(`job ${index} has another body`);
    const outcome = index === null ? 'acknowledge' : jobs.attempt(delivery.queue, index);
    if (index !== null && replies !== null) await delivery.reply(bodyOf(index, replies.bodyBytes));
    if (this.owner.isReleased || workers.pace === 'quick') this.owner.onProgress();
    if (workers.ackBatch === 0) return;
    if (outcome !== 'acknowledge') delivery.fail(outcome);
    else if (workers.keepsOne && this.kept === null && !jobs.isDone) this.kept = delivery;
    else if (this.finished.push(delivery) >= workers.ackBatch || jobs.isDone) this.acknowledge();
  }

  private acknowledge(): void {
    this.subscription?.acknowledge(this.finished, this.application.workers.ackBatch > 1);
    this.finished = [];
  }
}
