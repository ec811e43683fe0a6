/**
 * The journal of a persistent session, in an internal queue. Most sessions never use QoS 2, so the first `put` creates
 * the queue. Changes wait here until it is open.
 */
import { journalName } from '../../../../cluster/metadata/mqtt/apply-session.ts';
import { Refusal } from '../../../broker/base/refusal.ts';
import type { Identity } from '../../../broker/front-end/session.ts';
import type { Journal, JournalRow } from './journal.ts';
import { type JournalBroker, JournalLog } from './journal-log.ts';
import { keepTrying } from './journal-queue.ts';

export class QueueJournal implements Journal {
  private readonly broker: JournalBroker;
  private readonly identity: Identity;
  private readonly clientId: string;
  private readonly onFailure: (text: string) => void;
  private log: JournalLog | null = null;
  private waiting: ((log: Journal) => void)[] = [];
  private isClosed = false;

  constructor(broker: JournalBroker, identity: Identity, clientId: string, onFailure: (text: string) => void) {
    this.broker = broker;
    this.identity = identity;
    this.clientId = clientId;
    this.onFailure = onFailure;
  }

  get id(): number {
    return this.log!.id;
  }

  /** Creates the queue if necessary, and resolves with the rows of earlier connections. @throws Refusal */
  async open(): Promise<readonly JournalRow[]> {
    const { broker, identity, clientId } = this;
    let found: readonly JournalRow[] = [];
    await keepTrying(clientId, async () => {
      if (this.isClosed) return true;
      const log = new JournalLog(broker, await broker.internalQueues.declare(identity.vhost, journalName(clientId)));
      const rows = await log.open(identity, this.onFailure);
      if (rows === null) return false;
      if (this.isClosed) log.close();
      this.log = log;
      found = rows;
      return true;
    });
    return found;
  }

  put(key: number, values: readonly number[], done: (stamp: number) => void): void {
    this.change((log) => log.put(key, values, done));
  }

  delete(key: number, done: () => void): void {
    this.change((log) => log.delete(key, done));
  }

  forget(key: number): void {
    this.change((log) => log.forget(key));
  }

  whenWritten(done: () => void): void {
    if (this.log === null && this.waiting.length === 0) done();
    else this.change((log) => log.whenWritten(done));
  }

  close(): void {
    this.isClosed = true;
    this.log?.close();
  }

  private change(apply: (log: Journal) => void): void {
    if (this.log !== null && this.waiting.length === 0) apply(this.log);
    else if (this.waiting.push(apply) === 1) void this.create();
  }

  private async create(): Promise<void> {
    try {
      const rows = await this.open();
      if (this.isClosed) return;
      if (rows.length > 0) throw new Refusal('resource-locked', 'another connection of the client has created it');
      for (const apply of this.waiting) apply(this.log!);
      this.waiting = [];
    } catch (error) {
      if (!(error instanceof Refusal)) throw error;
      if (!this.isClosed) this.onFailure(`cannot create the QoS 2 journal of the session: ${error.message}`);
    }
  }
}
