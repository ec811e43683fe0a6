/** The journal of a session in a real queue: what the next connection finds, and how a former one is fenced (rule Q10). */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { journalName } from '../../../../cluster/metadata/mqtt/apply-session.ts';
import { replyTo } from '../../../../node/network/consuming/ask-queue.ts';
import type { JournalRow } from '../../../../node/plugins/mqtt/exactly-once/journal.ts';
import { JournalLog } from '../../../../node/plugins/mqtt/exactly-once/journal-log.ts';
import { discardJournal } from '../../../../node/plugins/mqtt/exactly-once/journal-queue.ts';
import { RecordKind, recordMessage } from '../../../../node/plugins/mqtt/exactly-once/journal-records.ts';
import { ExactlyOnceStates } from '../../../../node/plugins/mqtt/exactly-once/states.ts';
import { NODE_B, TwoBrokers } from '../../../broker/support/two-brokers.ts';
import { RecordingSink, World } from '../../../broker/support/world.ts';
import { messageOf } from '../../../support/queues/test-bench.ts';
import { connectionWith } from './model.ts';

class Bench extends World {
  readonly failures: string[] = [];

  constructor() {
    super({ hasRealQueues: true });
  }

  get journalQueue() {
    return this.broker.internalQueues.find('/', journalName('client'));
  }

  /** Ends turns until the broker is idle. */
  async finish<T>(work: Promise<T>): Promise<T> {
    do await nextTurn();
    while (this.endTurns() > 0);
    return work;
  }

  async open() {
    const log = new JournalLog(this.broker, await this.broker.internalQueues.declare('/', journalName('client')));
    const rows = await this.finish(log.open(this.identity(), (text) => this.failures.push(text)));
    return { log, rows: rows?.map(({ key, values }) => [key, ...values]) ?? null };
  }

  /** Appends a record as another connection would. */
  append(...numbers: readonly number[]): void {
    this.broker.internalQueues.createWriter(this.journalQueue!, new RecordingSink()).write(recordMessage(numbers), 1);
  }
}

test('the next connection finds the last value of each row, and the queue keeps no obsolete record', async () => {
  const bench = new Bench();
  const { log } = await bench.open();
  for (const [value, key] of [1, 2, 3, 1].entries()) log.put(key, [value], () => {});
  log.delete(2, () => {});
  log.forget(3);
  bench.endTurns();
  log.put(4, [-1, 2 ** 40], () => assert.fail('the log is closed'));
  log.close();
  assert.deepEqual((await bench.open()).rows, [
    [1, 3],
    [4, -1, 2 ** 40],
  ]);
  assert.equal(bench.journalQueue!.unsettledCount, 3, 'the rows and the owner');
});

test('a journal does not open while another connection consumes it or holds one of its records', async () => {
  const bench = new Bench();
  const { log } = await bench.open();
  assert.equal((await bench.open()).rows, null);
  const queue = bench.journalQueue!;
  await replyTo((sink) => queue.cancel(queue.consumers()[0]!.holder, sink, 0));
  assert.equal((await bench.open()).rows, null);
  log.close();
  assert.deepEqual((await bench.open()).rows, []);
});

/** A journal that node A leads. */
async function remoteJournal(onFailure: (text: string) => void = assert.fail) {
  const two = new TwoBrokers();
  const queue = await two.a.broker.internalQueues.declare('/', journalName('client'));
  const open = async (node = two.b) => {
    const log = new JournalLog(node.broker, node.broker.internalQueues.find('/', journalName('client'))!);
    let rows: readonly JournalRow[] | null | undefined;
    void log.open(node.identity(), onFailure).then((found) => (rows = found));
    for (; rows === undefined; await nextTurn()) two.settle();
    return { log, rows };
  };
  const whileBIsDown = async (work: () => unknown): Promise<void> => {
    two.cut();
    two.apply({ type: 'node-down', nodeId: NODE_B, incarnation: 1 });
    two.settle();
    await work();
    two.apply({ type: 'node-up', nodeId: NODE_B, incarnation: 1 });
    two.connect();
    two.settle();
  };
  return { two, queue, open, whileBIsDown };
}

test('a connection goes on after its node was down, and the queue keeps exactly the needed records', async () => {
  const { two, queue, open, whileBIsDown } = await remoteJournal();
  const former = (await open()).log;
  former.put(1, [10], () => {});
  former.close();
  const { log } = await open();
  for (const key of [2, 3, 4]) log.put(key, [20], () => {});
  two.settle();
  let writtenCount = 0;
  await whileBIsDown(() => {
    log.forget(2);
    log.put(3, [30], () => writtenCount++);
    log.delete(4, () => writtenCount++);
  });
  assert.deepEqual([writtenCount, queue.readyCount, queue.unsettledCount], [2, 0, 3], 'two rows and the owner');
  log.close();
  assert.deepEqual(
    (await open()).rows!.map(({ key, values }) => `${key}=${values}`),
    ['1=10', '3=30'],
  );
});

test('a connection whose journal was taken over while its node was down fails, and changes no row', async () => {
  const failures: string[] = [];
  const { two, open, whileBIsDown } = await remoteJournal((text) => failures.push(text));
  const { log } = await open();
  log.put(1, [10], () => {});
  two.settle();
  await whileBIsDown(async () => {
    log.delete(1, () => assert.fail('the deletion is void'));
    (await open(two.a)).log.close();
  });
  assert.match(failures.join(), /another connection has taken it over/);
  assert.deepEqual((await open()).rows![0]?.values, [10]);
});

// If the older of two rows with one slot became the newer one, the other message would count as forwarded (rule Q2).
test('rows keep their order and stamps when their connection ends while the link to the leader is broken', async () => {
  const { two, open } = await remoteJournal();
  const { log } = await open();
  let stamp = -1;
  log.put(1, [7], (given) => (stamp = given));
  log.put(3, [8], () => {});
  two.settle();
  two.cut();
  log.forget(3);
  log.put(2, [7], () => {});
  log.close();
  two.connect();
  two.settle();
  const rows = (await open()).rows!;
  assert.deepEqual([rows.map(({ key }) => key), rows[0]?.stamp], [[1, 2], stamp]);
});

test('a late record of a former connection is ignored, even if its successor has not seen it', async () => {
  const bench = new Bench();
  (await bench.open()).log.close();
  const { log } = await bench.open();
  log.put(1, [10], () => {});
  bench.append(RecordKind.delete, 0, 3, 1);
  bench.endTurns();
  log.close();
  bench.append(RecordKind.put, 0, 4, 2, 20);
  assert.deepEqual([(await bench.open()).rows, bench.failures], [[[1, 10]], []]);
});

test('a connection fails and acts on no further row after a takeover', async () => {
  const bench = new Bench();
  const { log } = await bench.open();
  bench.append(RecordKind.owner, 2 ** 40, 2, 0);
  log.put(1, [], () => assert.fail('the row is void'));
  bench.endTurns();
  assert.match(bench.failures.join(), /another connection has taken it over/);
});

test('a connection fails if its journal is deleted', async () => {
  const bench = new Bench();
  await bench.open();
  await bench.finish(discardJournal(bench.broker.internalQueues, '/', 'client'));
  assert.equal(bench.journalQueue, null);
  assert.match(bench.failures.join(), /queue-deleted/);
});

test('the end of a session deletes its journal', async () => {
  const bench = new Bench();
  (await bench.open()).log.close();
  const key = { vhost: '/', clientId: 'client' };
  const owner = { nodeId: 'node1', incarnation: 3, connectionId: null };
  const session = { ...key, version: 0, owner, disconnectedAtMs: 0, expirySeconds: 1, will: null, sharedQueues: [] };
  bench.metadata.apply({ type: 'put-mqtt-session', session });
  bench.metadata.apply({ type: 'end-mqtt-session', ...key, version: bench.metadata.appliedIndex });
  assert.equal(bench.journalQueue, null);
});

for (const { name, expirySeconds, hasJournal } of [
  { name: 'a persistent session', expirySeconds: 60, hasJournal: true },
  { name: 'a clean session', expirySeconds: 0, hasJournal: false },
]) {
  test(`the first QoS 2 publish in ${name} creates ${hasJournal ? 'a' : 'no'} journal`, async () => {
    const bench = new Bench();
    const forwarded: boolean[] = [];
    const request = { broker: bench.session(), clientId: 'client', isSessionPresent: false, hasReasonCodes: true };
    const connection = connectionWith({ forward: (_id, message) => forwarded.push(message.isIdempotent) });
    const state = await new ExactlyOnceStates(bench.broker).open({ ...request, expirySeconds }, connection);
    assert.equal(bench.journalQueue, null);
    state.onPublish(1, messageOf('a'), false);
    await bench.finish(Promise.resolve());
    assert.deepEqual([bench.journalQueue !== null, forwarded], [hasJournal, [hasJournal]]);
  });
}
