// The load generator: amqpbench, built from its source if there is a C compiler, else `warren perf`, which
// has the same options and output but needs more processor time. In: a broker and options. Out: the figures
// of the JSON line. A lost or refused message is an error here, not a figure.
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { root } from './broker-node.mjs';
import { collect, killPid } from './workshop.mjs';

const folder = join(root, 'bench/amqpbench');
const program = join(folder, 'amqpbench');
const orderLost = 3;
const backlogPrefix = 'bench.backlog';
export const backlogQueue = `${backlogPrefix}0`;

export class LoadGenerator {
  #workshop;
  #command;
  #isAmqpbench;

  /** @param wanted 'amqpbench', 'perf', or null for the first one available. */
  constructor(workshop, wanted = null) {
    this.#workshop = workshop;
    const isBuilt = wanted !== 'perf' && spawnSync('make', ['-s', '-C', folder], { stdio: 'ignore' }).status === 0;
    if (wanted === 'amqpbench' && !isBuilt) throw new Error(`amqpbench cannot be built: make -C ${folder}`);
    this.#isAmqpbench = isBuilt;
    this.#command = isBuilt ? [program] : [process.execPath, join(root, 'bin/warren'), 'perf', '--quiet'];
    this.name = isBuilt ? 'amqpbench' : 'warren perf';
    this.remark = isBuilt || wanted === 'perf' ? '' : ' (there is no C compiler for amqpbench)';
  }

  async run(node, options, { withinMs }) {
    return figuresOf(await collect(this.#start(node, options), withinMs));
  }

  /**
   * Adds `count` persistent messages to the durable queue `backlogQueue`, then leaves the broker idle for
   * `quietMs`.
   */
  async fill(node, { count, size = 100, quietMs, withinMs }) {
    const where = ['--durable', '--no-purge', '--queue-prefix', backlogPrefix];
    const what = ['--size', size, '--persistent', '--confirm', 1000, ...where];
    const how = this.#isAmqpbench ? ['--preload', count, '--no-drain'] : ['--consumers', 0, '--count', count, '--keep'];
    const figures = await this.run(node, [...what, ...how], { withinMs });
    await sleep(quietMs);
    if (this.#isAmqpbench) return { perSecond: figures.fill_per_s, cpuSeconds: figures.fill_broker_cpu_s };
    return { perSecond: figures.confirmed / figures.elapsed_s, cpuSeconds: figures.broker_cpu_s };
  }

  /** Consumes the messages that `fill` has added. */
  async drain(node, { count, withinMs }) {
    const what = ['--durable', '--ack-every', 50, '--prefetch', 500, '--queue-prefix', backlogPrefix];
    const how = this.#isAmqpbench
      ? ['--drain', count]
      : ['--publishers', 0, '--count', count, '--no-purge', '--no-check'];
    const figures = await this.run(node, [...what, ...how], { withinMs });
    const [drained, seconds, cpuSeconds] = this.#isAmqpbench
      ? [figures.drained, figures.drain_s, figures.drain_broker_cpu_s]
      : [figures.consumed, figures.elapsed_s, figures.broker_cpu_s];
    if (drained !== count) throw new Error(`${drained} messages were consumed, expected ${count}`);
    return { perSecond: drained / seconds, cpuSeconds };
  }

  /** Runs until `stop()` is called, which returns the figures. */
  startEndless(node, options) {
    const child = this.#start(node, [...options, '--duration', '3600']);
    const output = collect(child, 3_600_000);
    return {
      stop: async () => {
        killPid(child.pid, 'SIGINT');
        return figuresOf(await output);
      },
    };
  }

  #start(node, options) {
    const [command, ...first] = this.#command;
    const target = ['--json', '--port', String(node.port), '--broker-pid', String(node.pid)];
    return this.#workshop.start(command, [...first, ...target, ...options.map(String)]);
  }
}

/** Returns the figures of a load generator that has ended. */
export function figuresOf({ status, stdout, stderr, isTimedOut }) {
  const line = stdout.split('\n').findLast((line) => line.startsWith('{'));
  if (isTimedOut) throw new Error('the load generator timed out');
  if (line === undefined || (status !== 0 && status !== orderLost)) {
    const said = stderr.trim().split('\n').at(-1) || 'nothing on standard error';
    throw new Error(`the load generator ended with ${status}: ${said}`);
  }
  const figures = JSON.parse(line);
  if (status === orderLost) {
    const { lost, duplicated, reordered } = figures;
    throw new Error(`LOST OR DISORDERED: lost ${lost}, duplicated ${duplicated}, reordered ${reordered}`);
  }
  return figures;
}
