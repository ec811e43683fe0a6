/**
 * The applications of support/shop.ts move from a RabbitMQ cluster with mirrored queues to three Warren nodes. Each node
 * of RabbitMQ is killed during the relay and during a cutover. In the last cutover, the node of Warren that runs it is
 * killed and does not return, and the applications see no more than in a restart of RabbitMQ.
 *
 * The tests build on each other. WARREN_MIGRATION_SEED decides the order in which the applications switch, their nodes,
 * and the moments of the kills.
 */
import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { connect } from 'amqplib';
import { shuffled } from '../chaos/world.ts';
import { control, LocalCluster, type LocalNode, PATIENT_CLUSTER } from '../clustered/support/local-cluster.ts';
import { Random } from '../fuzz/core/random.ts';
import { ApiClient } from '../plugins/management/support/api.ts';
import { type RabbitMember, startRabbitCluster } from '../support/broker/rabbit-cluster.ts';
import { eventually } from '../support/wait-for.ts';
import { type Arrivals, amqpUrlOf, Shop } from './support/shop.ts';

const SEED = Number(process.env['WARREN_MIGRATION_SEED'] ?? 1);
const BACKLOG = 20_000;
const ENDED = /has ended\..* No application and no message is left on the old broker/s;
/** What clients report when a broker stops, or does not serve yet. */
const RESTART =
  /CONNECTION.FORCED|ECONNREFUSED|ECONNRESET|EPIPE|Socket closed|Unexpected close|channel closed|Server unavailable/i;
/** RabbitMQ also refuses a message in transit to an exclusive queue whose subscriber leaves. */
const SUBSCRIBER_LEFT = 'news publisher: Error: message nacked';

type ListedQueue = Record<'durable' | 'exclusive', boolean> &
  Partial<Record<'online' | 'synchronised_slave_nodes', string[]>>;

const shop = new Shop();
after(() => Promise.all(shop.applications.map((application) => application.stop())));
const [rabbits, nodes] = await Promise.all([
  startRabbitCluster({ after }, 3, { collect_statistics_interval: '1000' }),
  new LocalCluster({ after }).start(...PATIENT_CLUSTER),
]);
const apiOf = ({ ports }: LocalNode | RabbitMember) => new ApiClient(ports.management);
const random = new Random(SEED);
const anyOf = (all: readonly (LocalNode | RabbitMember)[]) => shuffled(random, all).map(({ ports }) => ports);
const operator = nodes[random.below(nodes.length)]!;
const finish = (node: LocalNode) => control(node, 'migrate', 'finish');
const start = ({ ports }: RabbitMember) =>
  control(operator, 'migrate', 'start', `http://guest:guest@127.0.0.1:${ports.management}`);

test(`applications switch in any order, and notice nothing (seed ${SEED})`, async () => {
  const old = apiOf(rabbits[0]!);
  await old.ok('PUT', '/api/vhosts/shop');
  await old.ok('PUT', '/api/users/app', { password: 'app', tags: '' });
  for (const user of ['app', 'guest']) {
    await old.ok('PUT', `/api/permissions/shop/${user}`, { configure: '.*', write: '.*', read: '.*' });
  }
  const definition = { 'ha-mode': 'all', 'ha-sync-mode': 'automatic' };
  await old.ok('PUT', '/api/policies/shop/ha', { pattern: '', 'apply-to': 'classic_queues', definition });
  await startApplications();
  const faults = await faultsUntilProgress('on RabbitMQ');
  await start(rabbits[0]!);
  faults.push(...(await faultsUntilProgress('after the start')));
  for (const application of shuffled(random, shop.applications)) {
    await application.use(anyOf(nodes));
    faults.push(...(await faultsUntilProgress(`after the switch of the ${application.name}`)));
  }
  assert.deepEqual(faults, []);
});

for (const [index, victim] of rabbits.entries()) {
  test(`relayed applications continue while node ${index + 1} of RabbitMQ is dead`, async () => {
    await untilReplicated();
    await victim.node.kill();
    await untilAllProgress('without that node');
    await victim.node.launch();
  });
}

for (const [index, victim] of rabbits.entries()) {
  test(`when finish succeeds, Warren has every message, although node ${index + 1} of RabbitMQ was killed`, async (t) => {
    await untilReplicated();
    await start(victim);
    const { finished } = await beginCutover();
    await victim.node.kill();
    const output = await finished;
    t.diagnostic(`without that node: ${output}`);
    await shop.application('MQTT handheld').use(anyOf(nodes));
    await untilAllProgress('without that node');
    // Only the dead node knows whether it has messages, so the command may refuse until that node is back.
    if (ENDED.test(output)) await checkWithout(rabbits.filter((other) => other !== victim));
    await victim.node.launch();
    if (!ENDED.test(output)) {
      assert.match(await finish(operator), ENDED);
      await checkWithout(rabbits);
    }

    await start(victim);
    await control(operator, 'migrate', 'abort', '-p', 'shop');
    await untilAllProgress('back on RabbitMQ');
  });
}

test('applications lose nothing and see only a restart when the node of Warren that runs the cutover is killed', async () => {
  takeFaults();
  const { finished, owner } = await beginCutover();
  process.kill(owner.pid, 'SIGKILL');
  const survivor = nodes.find((node) => node !== owner)!;
  assert.match(owner === operator ? await finished.then(() => finish(survivor)) : await finished, ENDED);
  await shop.application('MQTT handheld').use(anyOf(nodes));
  await checkWithout(rabbits);
  assert.deepEqual(
    takeFaults().filter((fault) => !RESTART.test(fault)),
    [],
  );
});

/** Returns while a backlog moves. `finished` has the output of the command, or its error. */
async function beginCutover(): Promise<{ finished: Promise<string>; owner: LocalNode }> {
  await buildBacklog();
  await eventually([], async () => (await apiOf(operator).ok('GET', '/api/migration')).applications);
  const { faults } = shop.application('first ledger consumer');
  const faultCount = faults.length;
  const finished = finish(operator).catch(String);
  // The task exists since an earlier abort. The cutover has begun when it has closed the clients.
  const begun = eventually(true, () => faults.length > faultCount).then(() => ownerOfCutover(operator));
  const owner = await Promise.race([begun, finished.then(assert.fail)]);
  shop.celeryWorker!.signal('SIGCONT');
  const ledger = shop.arrivals.find(({ feed }) => feed === shop.ledger)!.numbers;
  const countBefore = ledger.size;
  if (!random.oneIn(3)) await eventually(true, () => ledger.size > countBefore);
  assert.ok((await ledgerOnRabbit()) > 0, 'the cutover was over before the kill');
  return { finished, owner };
}

/** Finds every confirmed message while these nodes are frozen, so that it can come only from Warren. */
async function checkWithout(running: readonly RabbitMember[]): Promise<void> {
  for (const { node } of running) node.signal('SIGSTOP');
  try {
    await untilAllProgress('on Warren');
    const durable = shop.arrivals.filter(({ isDurable }) => isDurable);
    const confirmed = new Map(durable.map((arrivals) => [arrivals, arrivals.feed.confirmed]));
    await eventually({}, () => byName(durable, (it) => missingIn(it, confirmed.get(it)!)));
  } finally {
    for (const { node } of running) node.signal('SIGCONT');
  }
  const ordered = shop.arrivals.filter(({ isOrdered }) => isOrdered);
  assert.deepEqual(byName(ordered, overtakenIn), {});
  assert.deepEqual(shop.lostSessions, []);
}

/** Before that, RabbitMQ itself would lose messages with a node. */
function untilReplicated(): Promise<void> {
  const isExposed = ({ durable, exclusive, online, synchronised_slave_nodes: mirrors }: ListedQueue): boolean =>
    durable && !exclusive && online?.length !== 3 && mirrors?.length !== 2;
  return eventually([], async () => (await apiOf(rabbits[0]!).ok('GET', '/api/queues/shop')).filter(isExposed));
}

/**
 * Some applications start last. The messages of the sensor reach only the sessions that exist. And RabbitMQ confirms a
 * declaration that another client is still making: such a topic binding does not route yet, and a consumer of such a quorum
 * queue gets INTERNAL_ERROR.
 */
async function startApplications(): Promise<void> {
  const names = ['MQTT sensor', 'job publisher', 'second ledger consumer', 'ledger publisher'];
  const last = names.map((name) => shop.application(name));
  for (const application of shop.applications) if (!last.includes(application)) await application.use(anyOf(rabbits));
  const old = apiOf(rabbits[0]!);
  await eventually(2, async () => (await old.ok('GET', '/api/exchanges/shop/amq.topic/bindings/source')).length);
  const consumersOf = async (queue: string) => (await old.request('GET', `/api/queues/shop/${queue}`)).json?.consumers;
  for (const queue of ['jobs', 'ledger']) await eventually(1, () => consumersOf(queue));
  for (const application of last) await application.use(anyOf(rabbits));
  await eventually(2, () => consumersOf('ledger'));
}

/** Waits until each place has got a message that was published after the call. */
async function untilAllProgress(when: string): Promise<void> {
  const marks = shop.arrivals.map(({ feed }) => feed.confirmed);
  const isStuck = ({ numbers }: Arrivals, index: number) => ![...numbers].some((number) => number > marks[index]!);
  await eventually([], () => shop.arrivals.filter(isStuck).map(({ name }) => name)).catch((cause) =>
    assert.fail(`no progress ${when}: ${cause.actual.join(', ')}; faults: ${takeFaults().join('\n')}`),
  );
}

/** Returns the faults of this step, each with the name of the step. */
async function faultsUntilProgress(when: string): Promise<string[]> {
  await untilAllProgress(when);
  return takeFaults().map((fault) => `${when}: ${fault}`);
}

/** Two consumers hang with unacknowledged messages, and one is offline. */
async function buildBacklog(): Promise<void> {
  shop.isLedgerStalled = true;
  shop.celeryWorker!.signal('SIGSTOP');
  await shop.application('MQTT handheld').stop();
  const feeds = [...new Set(shop.arrivals.map(({ feed }) => feed))];
  const marks = feeds.map((feed) => feed.confirmed + (feed === shop.ledger ? BACKLOG : 2));
  shop.ledger.burst = BACKLOG;
  await eventually(true, () => feeds.every(({ confirmed }, index) => confirmed >= marks[index]!));
  // A consumer hangs until its connection ends. The cutover can give it a new one before the test has noticed.
  shop.isLedgerStalled = false;
}

async function ownerOfCutover(asked: LocalNode): Promise<LocalNode> {
  let owner: LocalNode | undefined;
  await eventually(true, async () => {
    const tasks: Record<string, string>[] = await apiOf(asked).ok('GET', '/api/tasks/shop');
    const task = tasks.find(({ kind, name }) => kind === 'migration' && name === 'cutover');
    owner = nodes.find(({ nodeName }) => nodeName === task?.['node']);
    return owner !== undefined;
  });
  return owner!;
}

/** The management API has only the counts of some seconds ago. */
async function ledgerOnRabbit(): Promise<number> {
  const model = await connect(amqpUrlOf(rabbits[0]!.ports));
  const { messageCount } = await (await model.createChannel()).checkQueue('ledger');
  await model.close();
  return messageCount;
}

/** Returns the faults since the last call. */
function takeFaults(): readonly string[] {
  const own = shop.applications.flatMap(({ name, faults }) => faults.splice(0).map((fault) => `${name}: ${fault}`));
  return [...new Set([...own, ...shop.celeryFaults.splice(0)])].filter((fault) => fault !== SUBSCRIBER_LEFT);
}

/** Returns the first numbers of each place that has any. */
function byName(all: readonly Arrivals[], numbersOf: (arrivals: Arrivals) => readonly number[]) {
  const entries = all.map((arrivals) => [arrivals.name, numbersOf(arrivals).slice(0, 20)] as const);
  return Object.fromEntries(entries.filter(([, numbers]) => numbers.length > 0));
}

function missingIn({ numbers }: Arrivals, confirmed: number): readonly number[] {
  return Array.from({ length: confirmed }, (_, number) => number).filter((number) => !numbers.has(number));
}

function overtakenIn({ numbers }: Arrivals): readonly number[] {
  return [...numbers].filter((number, index, all) => number < (all[index - 1] ?? 0));
}
