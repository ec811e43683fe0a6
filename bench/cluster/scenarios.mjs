// The scenarios of bench/cluster.mjs and bench/cluster-ratios.mjs. Each has options for amqpbench, the figures to
// report, and the nodes that its clients can use. They run on Warren and on RabbitMQ.
import { deliveries, latencies, less } from '../support/figures.mjs';

export const warmupSecondsOf = (measuredSeconds) => Math.min(2, measuredSeconds);
const drainSeconds = 20;

/** The traffic of scenario M. The systems that do not speak AMQP get the same. */
export const traffic = { bodyBytes: 1024, unconfirmedMax: 200, ackEvery: 50, prefetch: 500 };

// Arrangements: the indices of the nodes that publisher and consumer use. The queue is on the first node.
export const onItsNode = { name: 'on its node', publisher: 0, consumer: 0 };
export const throughAnother = { name: 'through another', publisher: 1, consumer: 1 };
export const onTwoNodes = { name: 'on two nodes', publisher: 0, consumer: 1 };
const betweenTwoOthers = { name: 'between two others', publisher: 1, consumer: 2 };

const flow = ['--size', traffic.bodyBytes, '--ack-every', traffic.ackEvery, '--prefetch', traffic.prefetch];
const stored = [...flow, '--durable', '--persistent'];
const confirmed = [...stored, '--confirm', traffic.unconfirmedMax];
const mirrored = [...confirmed, '--queue-prefix', 'mirrored'];
const quorum = [...confirmed, '--queue-prefix', 'quorum', '--queue-args', 'x-queue-type=quorum'];

export const roundTrip = less('p50', 'us', 'latency_p50_us');
const confirming = [deliveries, less('confirm p50', 'us', 'confirm_p50_us')];

export const scenarios = {
  B: oneCopy('B: 1 KiB, ack every 50', flow, [deliveries]),
  C: oneCopy('C: durable, persistent, 200 unconfirmed', confirmed, confirming),
  C1: oneCopy('C1: the same, confirmed one by one', [...stored, '--confirm', 1], confirming),
  P: oneCopy('P: ping, 16 B there and back', ['--size', 16, '--ping'], [roundTrip]),
  M: replicated('M: ha-mode all, 200 unconfirmed', mirrored, [...confirming, ...latencies]),
  M1k: replicated('M1k: the same at 1,000/s', [...mirrored, '--rate', 1000], latencies),
  MQ: replicated('MQ: quorum queue, 200 unconfirmed', quorum, confirming),
};

/** Returns the figures of amqpbench for one run. Processor time is the sum of all nodes. */
export function runScenario(load, { ports, pids }, { scenario, arrangement, seconds }) {
  const { publisher, consumer } = arrangement;
  const places = ['--admin-port', ports[0], '--pub-port', ports[publisher], '--con-port', ports[consumer]];
  const warmupSeconds = warmupSecondsOf(seconds);
  const times = ['--warmup', warmupSeconds, '--duration', seconds, '--drain-timeout', drainSeconds];
  const withinMs = (warmupSeconds + seconds + drainSeconds) * 2000;
  return load.run({ port: ports[0], pid: pids.join(',') }, [...scenario.load, ...places, ...times], { withinMs });
}

function oneCopy(name, load, figures) {
  return { name, load, figures, arrangements: [onItsNode, throughAnother, betweenTwoOthers] };
}

function replicated(name, load, figures) {
  return { name, load, figures, arrangements: [onTwoNodes] };
}
