// The workloads of bench/everyday.mjs: options for amqpbench, and the figures to report. All use durable queues with
// persistent messages, and unless they say otherwise, bodies of 1 KiB that are acknowledged one by one.
import { less, more } from '../support/figures.mjs';

const rate = more('rate', '/s', 'consumed_per_s');
const share = less('share of a core', '%', (it) => (100 * it.broker_cpu_s) / it.seconds);
const cpu = less('CPU per message', 'us', (it) => (it.broker_cpu_s * 1e6) / (it.consumed_per_s * it.seconds));
const memory = less('RSS of the nodes', 'MB', (it) => it.broker_peak_rss_kb / 1024);
const latency = ['p50', 'p99'].map((rank) => less(rank, 'ms', (it) => it[`latency_${rank}_us`] / 1000));
const growth = more('rate of the neighbour', '/s', (it) => it.beside.published_per_s);
const backlog = [
  more('fill', '/s', 'fill_per_s'),
  more('drain', '/s', 'drain_per_s'),
  less('written', 'MB', (it) => it.writtenBytes / 1e6),
  less('disk space after the fill', 'MB', (it) => it.diskBytes / 1e6),
];
const preload = { confirm: 100, 'ack-every': 50, prefetch: 500, preload: 500_000 };

/** @param clients queues, publishers and consumers */
export function workload(title, figures, [queues, publishers, consumers], options) {
  const all = { size: 1024, 'ack-every': 1, queues, publishers, consumers, ...options };
  const load = [
    '--durable',
    '--persistent',
    ...Object.entries(all).flatMap(([option, value]) => [`--${option}`, value]),
  ];
  return { title, figures, load, isSteady: !('preload' in options) };
}

function besideBacklogs(name, count) {
  const quiet = { confirm: 10, prefetch: 10, rate: 100 };
  return {
    ...workload(`100 messages a second beside ${name}`, [...latency, growth], [1, 1, 1], quiet),
    neighbour: [...workload('', [], [count, count, 0], { confirm: 100, 'drain-timeout': 0 }).load, '--no-check'],
    isSteady: false,
  };
}

export const workloads = {
  W0: workload('30 queues, one message a second', [share], [30, 1, 30], { confirm: 100, prefetch: 10, rate: 1 }),
  W1: workload('30 queues, each confirm awaited', [rate, cpu], [30, 30, 30], { confirm: 1, prefetch: 10 }),
  W3: workload('30 queues, 300 messages a second', [cpu, memory, ...latency], [30, 1, 30], {
    confirm: 100,
    prefetch: 10,
    rate: 300,
  }),
  W4: workload('30 workers with prefetch 1', [rate], [1, 3, 30], { confirm: 5, prefetch: 1 }),
  MQ: workload('one queue, 200 unconfirmed', [rate], [1, 1, 1], { confirm: 200, 'ack-every': 50, prefetch: 500 }),
  W2: workload('500 queues, 100 publishers', [rate], [500, 100, 100], { confirm: 10, prefetch: 10 }),
  W6: workload('bodies of 256 KiB', [rate, cpu], [1, 1, 1], { size: 262_144, confirm: 8, prefetch: 16 }),
  N2: besideBacklogs('a growing backlog', 1),
  NT: besideBacklogs('ten growing backlogs', 10),
  WB: workload('backlog of 500 MB in 10 queues', backlog, [10, 10, 10], { ...preload, body: 'random' }),
  WJ: workload('the same backlog of JSON', backlog, [10, 10, 10], { ...preload, body: 'json' }),
};
