/**
 * Compares the cost of a message in a replica's log and in the log of an ordinary queue. Messages of 1 KiB
 * are appended, stored, and settled one by one some commits later, in LevelDB with syncs. As in a leader, the
 * replica's messages are encoded first, and their settles are in the log.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { TurnQueue } from '../../proto/base/turn-queue.ts';
import { Address } from '../../proto/entry/address.ts';
import { entryBytes, writeEntry } from '../../proto/entry/entry-codec.ts';
import { Message, NO_KEYS, NO_PARTS } from '../../proto/entry/message.ts';
import { Operation, OperationKind } from '../../proto/entry/operation.ts';
import { QueuedMessage } from '../../proto/entry/queued-message.ts';
import { LevelDatabase } from '../../storage/database/level-database.ts';
import { LevelMessageStore } from '../../storage/messages/level-message-store.ts';
import type { QueueLog, QueueLogListener } from '../../storage/messages/message-store.ts';
import { LevelReplicaStore } from '../../storage/replicas/level-replica-store.ts';
import type { ReplicaLog } from '../../storage/replicas/replica-store.ts';
import { DATABASE_OPTIONS, Events, Space } from '../../test/storage/support.ts';
import { answerHelp } from './usage.ts';

answerHelp(
  '[MESSAGES] [PER-COMMIT] [SETTLED-BEHIND]',
  "Measures a message in a replica's log and in the log of an ordinary queue.",
);

const BODY_BYTES = 1024;
const [messages = 50_000, perCommit = 100, settledBehind = 300] = process.argv.slice(2).map(Number);

/** Appends the next messages as soon as the previous ones are stored. */
abstract class Writer implements QueueLogListener {
  protected readonly items: QueuedMessage[] = [];
  protected position = 0;
  private left = messages;
  private stored = -2;
  private readonly content = Buffer.alloc(BODY_BYTES + 2, 'x');
  private readonly address = new Address('', 'orders');
  private readonly done: () => void;

  constructor(done: () => void) {
    this.done = done;
  }

  onRead(): void {}
  onDamaged(): boolean {
    return false;
  }
  onReadFailed(): void {}
  onPaged(): void {}
  handedOutBelow(): number {
    return 0;
  }

  onWriting(): void {}

  onStored(position: number): void {
    if (position === this.stored || position < this.position - 1) return;
    this.stored = position;
    this.committed(position);
    if (this.left <= 0) this.done();
    else this.next();
  }

  next(): void {
    this.left -= perCommit;
    for (let i = 0; i < perCommit; i++) {
      const { content, address } = this;
      const end = content.length;
      const message = new Message(address, NO_KEYS, true, -1, -1, content, 0, 2, 2, end, NO_PARTS, BODY_BYTES, false);
      const item = new QueuedMessage(1, this.position++, message, 0, true, BODY_BYTES, 1_700_000_000_000, 0);
      this.append(item, message);
      this.items.push(item);
    }
    if (this.items.length > settledBehind) this.settle(this.items.splice(0, perCommit));
  }

  protected abstract committed(position: number): void;
  protected abstract append(item: QueuedMessage, message: Message): void;
  protected abstract settle(items: readonly QueuedMessage[]): void;
}

class QueueLogWriter extends Writer {
  log!: QueueLog;

  protected committed(): void {}

  protected append(item: QueuedMessage): void {
    this.log.append(item);
  }

  protected settle(items: readonly QueuedMessage[]): void {
    for (const item of items) this.log.settle(item);
  }
}

class ReplicaWriter extends Writer {
  log!: ReplicaLog;
  private readonly settles: Operation[] = [];

  protected committed(position: number): void {
    for (const { numbers } of this.settles.splice(0)) {
      for (let i = 0; i < numbers.length; i += 2) this.log.settle(numbers[i]!, numbers[i + 1]!);
    }
    this.log.commit(position, []);
  }

  protected append(item: QueuedMessage, message: Message): void {
    const entry = Buffer.allocUnsafe(entryBytes(item, message));
    writeEntry(entry, 0, item, message, 0);
    this.log.append(Operation.publish(1, item.position, true, 0, 0, entry));
  }

  protected settle(items: readonly QueuedMessage[]): void {
    const numbers: number[] = [];
    for (const { position } of items) numbers.push(position, position);
    const operation = Operation.of(OperationKind.settle, 1, this.position++, true, numbers);
    this.log.append(operation);
    this.settles.push(operation);
  }
}

async function run(name: string, isReplica: boolean): Promise<void> {
  const path = mkdtempSync(join(tmpdir(), 'warren-bench-'));
  const kv = await LevelDatabase.open(path, { writeBufferBytes: 16 * 1024 * 1024, createIfMissing: true });
  const turn = new TurnQueue((end) => {
    setImmediate(end);
  });
  const store = await LevelMessageStore.open(kv, turn, new Events(), new Space(), DATABASE_OPTIONS);
  const replicas = await LevelReplicaStore.open(kv, store);
  const cpu = process.cpuUsage();
  const start = performance.now();
  await new Promise<void>((resolve) => {
    if (isReplica) {
      const writer = new ReplicaWriter(resolve);
      writer.log = replicas.open(7, writer);
    } else {
      const writer = new QueueLogWriter(resolve);
      writer.log = store.open(7, 1, writer);
      writer.next();
    }
  });
  const { user, system } = process.cpuUsage(cpu);
  const perMessage = (us: number): string => (us / messages).toFixed(2);
  const elapsedUs = (performance.now() - start) * 1000;
  console.log(`${name}: ${perMessage(user + system)} us of CPU per message, ${perMessage(elapsedUs)} us elapsed`);
  await store.close();
  rmSync(path, { recursive: true });
}

for (let round = 0; round < 4; round++) {
  await run('queue log  ', false);
  await run('replica log', true);
}
