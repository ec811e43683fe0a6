/**
 * The applications of support/shop.ts move from a real RabbitMQ to three Warren nodes, and see no more than in a restart
 * of RabbitMQ. WARREN_MIGRATION_SEED decides the order in which they switch, their nodes, and when the node that runs
 * the cutover is killed. That node does not return.
 */
import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { connect } from 'amqplib';
import { shuffled } from '../chaos/world.ts';
import { control, LocalCluster, type LocalNode, PATIENT_CLUSTER } from '../clustered/support/local-cluster.ts';
import { Random } from '../fuzz/core/random.ts';
import { ApiClient } from '../plugins/management/support/api.ts';
import { freePort } from '../support/broker/ports.ts';
import { RabbitNode } from '../support/broker/rabbit.ts';
import { eventually } from '../support/wait-for.ts';
import { type Arrivals, amqpUrlOf, Shop } from './support/shop.ts';

const SEED = Number(process.env['WARREN_MIGRATION_SEED'] ?? 1);
const BACKLOG = 20_000;
/** What clients report when a broker stops, or does not serve yet. */
const RESTART =
  /CONNECTION.FORCED|ECONNREFUSED|ECONNRESET|EPIPE|Socket closed|Unexpected close|channel closed|Server unavailable/i;
/** RabbitMQ also refuses a message in transit to an exclusive queue whose subscriber leaves. */
const SUBSCRIBER_LEFT = 'news publisher: Error: message nacked';

const shop = new Shop();
after(() => Promise.all(shop.applications.map((application) => application.stop())));
const [management, mqtt] = [await freePort(), await freePort()];
const cluster = new LocalCluster({ after });
const [rabbit, nodes] = await Promise.all([
  RabbitNode.start(
    {
      'management.tcp.ip': '127.0.0.1',
      'management.tcp.port': String(management),
      'mqtt.listeners.tcp.1': `127.0.0.1:${mqtt}`,
    },
    {},
    ['rabbitmq_management', 'rabbitmq_mqtt'],
  ),
  cluster.start(...PATIENT_CLUSTER),
]);
after(() => rabbit.stop());
const old = new ApiClient(management);
const oldPorts = { amqp: rabbit.address.port, mqtt };
const apiOf = (node: LocalNode) => new ApiClient(node.ports.management);

test(`applications switch in any order, and lose nothing when a node is killed in the cutover (seed ${SEED})`, async (t) => {
  const random = new Random(SEED);
  const anyNodes = () => shuffled(random, nodes).map(({ ports }) => ports);
  const operator = nodes[random.below(nodes.length)]!;
  const isKilledEarly = random.oneIn(3);
  const note = (text: string) => t.diagnostic(`${(performance.now() / 1000).toFixed(1)} s: ${text}`);

  await old.ok('PUT', '/api/vhosts/shop');
  await old.ok('PUT', '/api/users/app', { password: 'app', tags: '' });
  for (const user of ['app', 'guest']) {
    await old.ok('PUT', `/api/permissions/shop/${user}`, { configure: '.*', write: '.*', read: '.*' });
  }
  await startApplications();
  await untilAllProgress('on RabbitMQ');

  await control(operator, 'migrate', 'start', `http://guest:guest@127.0.0.1:${management}`);
  // RabbitMQ 4 has no mirrored queues, so the operator sets the policy on Warren.
  await apiOf(operator).ok('PUT', '/api/policies/shop/ha', { pattern: '', definition: { 'ha-mode': 'all' } });
  await untilAllProgress('after the start');
  for (const application of shuffled(random, shop.applications)) {
    await application.use(anyNodes());
    await untilAllProgress(`after the switch of the ${application.name}`);
    note(`switched the ${application.name}`);
  }
  assert.deepEqual(faults(), []);

  await buildBacklog();
  await eventually([], async () => (await apiOf(operator).ok('GET', '/api/migration')).applications);
  const finish = (node: LocalNode) => control(node, 'migrate', 'finish');
  const finished = finish(operator).catch(String);
  const victim = await Promise.race([ownerOfCutover(operator), finished.then(assert.fail)]);
  shop.isLedgerStalled = false;
  shop.celeryWorker!.signal('SIGCONT');
  const ledger = shop.arrivals.find(({ feed }) => feed === shop.ledger)!.numbers;
  const countBefore = ledger.size;
  if (!isKilledEarly) await eventually(true, () => ledger.size > countBefore);
  process.kill(victim.pid, 'SIGKILL');
  const left = await ledgerOnRabbit();
  note(`killed ${victim.nodeName} with ${left} entries of the ledger on RabbitMQ`);
  assert.ok(left > 0, 'the cutover was over before the kill');

  const survivor = nodes.find((node) => node !== victim)!;
  const output = victim === operator ? await finished.then(() => finish(survivor)) : await finished;
  assert.match(output, /has ended\. No application and no message is left on the old broker/);
  note('the migration has ended');
  await rabbit.kill();
  await shop.application('MQTT handheld').use(anyNodes());
  await untilAllProgress('on Warren');

  const durable = shop.arrivals.filter(({ isDurable }) => isDurable);
  const confirmed = new Map(durable.map((arrivals) => [arrivals, arrivals.feed.confirmed]));
  await eventually({}, () => byName(durable, (it) => missingIn(it, confirmed.get(it)!)));
  const ordered = shop.arrivals.filter(({ isOrdered }) => isOrdered);
  assert.deepEqual(byName(ordered, overtakenIn), {});
  assert.deepEqual(shop.lostSessions, []);
  note(`faults: ${JSON.stringify(faults())}`);
  assert.deepEqual(
    faults().filter((fault) => !RESTART.test(fault)),
    [],
  );
});

/** The sensor starts last, because its messages reach only the sessions that exist. */
async function startApplications(): Promise<void> {
  const sensor = shop.application('MQTT sensor');
  for (const application of shop.applications) if (application !== sensor) await application.use([oldPorts]);
  await eventually(2, async () => (await old.ok('GET', '/api/exchanges/shop/amq.topic/bindings/source')).length);
  await sensor.use([oldPorts]);
}

/** Waits until each place has got a message that was published after the call. */
async function untilAllProgress(when: string): Promise<void> {
  const marks = shop.arrivals.map(({ feed }) => feed.confirmed);
  const isStuck = ({ numbers }: Arrivals, index: number) => ![...numbers].some((number) => number > marks[index]!);
  await eventually([], () => shop.arrivals.filter(isStuck).map(({ name }) => name)).catch((cause) =>
    assert.fail(`no progress ${when}: ${cause.actual.join(', ')}; faults: ${faults().join('\n')}`),
  );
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
  const model = await connect(amqpUrlOf(oldPorts));
  const { messageCount } = await (await model.createChannel()).checkQueue('ledger');
  await model.close();
  return messageCount;
}

function faults(): readonly string[] {
  const own = shop.applications.flatMap(({ name, faults }) => faults.map((fault) => `${name}: ${fault}`));
  return [...new Set([...own, ...shop.celeryFaults])].filter((fault) => fault !== SUBSCRIBER_LEFT);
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
