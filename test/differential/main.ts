/**
 * Sends the same methods to Warren and RabbitMQ and compares the answers. There are two parts: every method as a user
 * with limited permissions (permissions.ts), and random scripts. Each script runs on a single node, and through a node of
 * a cluster that leads none of the queues. A script with different outcomes is shortened and printed with both (R and W).
 *
 * The program starts a RabbitMQ, or uses the running one that WARREN_TEST_TARGET and WARREN_TEST_RABBIT_DIR name
 * (test/support/broker). The last line is "N passed, N failed".
 */
import { parseArgs } from 'node:util';
import { LocalCluster } from '../clustered/support/local-cluster.ts';
import type { BrokerAdmin } from '../support/broker/admin.ts';
import { RabbitControl, RabbitNode } from '../support/broker/rabbit.ts';
import { startWarren } from '../support/broker/warren-node.ts';
import type { BrokerAddress } from '../support/raw-client/connection.ts';
import { Comparison } from './compare.ts';
import { DROPPING_POLICY, DROPPING_PREFIX } from './exemptions.ts';
import { FLAVOUR_NAMES, type Flavour, SAMPLE, scriptOf } from './generate.ts';
import { startOtherNode } from './other-node.ts';
import { comparePermissions, PERMISSION_CASES } from './permissions.ts';

const USAGE = `Usage: node test/differential/main.ts [OPTION]...

  --sample         a fixed set of scripts whose outcomes do not depend on timing
  --seeds N        the number of scripts (default: 100)
  --first N        the first seed (default: 1)
  --seconds N      begins no script after this time
  --flavour A,B    only scripts of these flavours: ${FLAVOUR_NAMES.join(', ')}
  --node NAME      only on this node: single or other
  --shrink N       the seconds for shortening a script that fails (default: 20)`;

interface Broker {
  readonly address: BrokerAddress;
  readonly admin: BrokerAdmin;
}

const { values: options } = parseArgs({
  options: {
    sample: { type: 'boolean', default: false },
    seeds: { type: 'string', default: '100' },
    first: { type: 'string', default: '1' },
    seconds: { type: 'string', default: 'Infinity' },
    flavour: { type: 'string' },
    node: { type: 'string' },
    shrink: { type: 'string', default: '20' },
    help: { type: 'boolean', default: false },
  },
});
const askedFlavours = options.flavour?.split(',') ?? FLAVOUR_NAMES;
const flavours = FLAVOUR_NAMES.filter((name) => askedFlavours.includes(name));
const nodes = ['single', 'other'].filter((name) => name === (options.node ?? name));
const totals = { passed: 0, failed: 0, skipped: 0 };
const stops: (() => Promise<void>)[] = [];

async function startRabbit(): Promise<Broker> {
  const [host = '', port = '5672'] = (process.env['WARREN_TEST_TARGET'] ?? '').split(':');
  if (host !== '') {
    const admin = new RabbitControl(process.env['WARREN_TEST_RABBIT_DIR'] ?? '');
    return { address: { host, port: Number(port) }, admin };
  }
  const rabbit = await RabbitNode.start({}, {}, ['rabbitmq_jms_topic_exchange']);
  stops.push(() => rabbit.stop());
  return { address: rabbit.address, admin: rabbit.control };
}

async function compare(): Promise<void> {
  const rabbit = await startRabbit();
  const comparisons = new Map<string, Comparison>();
  if (nodes.includes('single')) {
    const warren = await startWarren({ settings: {}, isDurable: false });
    stops.push(() => warren.stop());
    await warren.admin.setQueuePolicy(`^${DROPPING_PREFIX}`, DROPPING_POLICY);
    comparisons.set('single', new Comparison(warren.address, rabbit.address));
    if (options.flavour === undefined && !options.sample) await countPermissions(warren, rabbit);
  }
  if (nodes.includes('other')) {
    const address = await startOtherNode(new LocalCluster({ after: (stop) => stops.push(stop) }));
    comparisons.set('other', new Comparison(address, rabbit.address));
  }
  for (const [flavour, seed] of options.sample ? SAMPLE : randomCases()) {
    const script = await scriptOf(flavour, seed);
    for (const [node, comparison] of comparisons) {
      const verdict = await comparison.run(script);
      totals[verdict === 'different' ? 'failed' : verdict === 'undecided' ? 'skipped' : 'passed'] += 1;
      if (verdict !== 'equal')
        console.log(`=== ${verdict}: --flavour ${flavour} --first ${seed} --seeds 1 --node ${node}`);
      if (verdict === 'different') console.log(await comparison.describe(script, Number(options.shrink) * 1000));
    }
  }
}

function* randomCases(): Iterable<readonly [Flavour, number]> {
  const endAt = performance.now() + Number(options.seconds) * 1000;
  const first = Number(options.first);
  for (let seed = first; seed < first + Number(options.seeds) && performance.now() < endAt; seed += 1) {
    yield [flavours[seed % flavours.length]!, seed];
  }
}

async function countPermissions(warren: Broker, rabbit: Broker): Promise<void> {
  const differences = await comparePermissions(warren, rabbit);
  for (const difference of differences) console.log(difference);
  totals.failed += differences.length;
  totals.passed += PERMISSION_CASES.length - differences.length;
}

async function stopAll(): Promise<void> {
  await Promise.all(stops.splice(0).map((stop) => stop()));
}

if (options.help || nodes.length === 0 || flavours.length !== askedFlavours.length) {
  console.log(USAGE);
  process.exit(options.help ? 0 : 64);
}
// RabbitMQ has a process group of its own, which the signal does not reach.
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => stopAll().finally(() => process.exit(1)));
await compare().finally(stopAll);
console.log(`${totals.skipped} skipped\n${totals.passed} passed, ${totals.failed} failed`);
process.exitCode = totals.failed === 0 && totals.passed > 0 ? 0 : 1;
