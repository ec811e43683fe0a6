// What an operator does to the cluster of a soak test: mirrors the queues, starts shovels and a trace, and moves the
// leaders of a node to the other nodes every few seconds.
import { setTimeout as delay } from 'node:timers/promises';

const moveEveryMs = 4000;
/** On average. Fewer rounds with a new leader show that the hand-overs do not work. */
const roundMsMax = 20_000;
/** The queues of the shovels, in the order in which a message passes them. */
export const shovelled = ['soak.shovel-in', 'soak.shovel-between', 'soak.shovel-out'];

export class Operator {
  #moves = 0;
  #rounds = 0;
  #lastError = 'none';

  constructor(cluster) {
    this.cluster = cluster;
  }

  /** Call it before the first queue is declared. */
  async prepare() {
    const { cluster } = this;
    await cluster.control(0, 'set_policy', 'soak', '^(soak|all)\\.', '{"ha-mode":"all","ha-sync-mode":"automatic"}');
    for (const index of cluster.nodes.keys()) {
      await cluster.command(index, 'plugins', 'enable', 'rabbitmq_shovel', 'rabbitmq_tracing');
    }
    await cluster.command(2, 'start_trace', 'soak', '#', '500');
    for (const index of [0, 1]) {
      const [from, to] = shovelled.slice(index);
      const shovel = { 'src-uri': 'amqp://', 'src-queue': from, 'dest-uri': 'amqp://', 'dest-queue': to };
      await cluster.control(0, 'set_parameter', 'shovel', from, JSON.stringify(shovel));
    }
  }

  /** Resolves when publishing has ended. */
  async moveLeaders(world) {
    let before = new Map();
    for (let round = 0; world.isPublishing; round++) {
      const pause = delay(moveEveryMs);
      try {
        before = await this.#move(round % this.cluster.nodes.length, before);
      } catch (error) {
        this.#lastError = error.message; // expected on a busy machine: a time-out
      }
      await pause;
    }
  }

  /** `rebalance` spreads the selected queues evenly, so selecting those of one node moves two thirds of them. */
  async #move(index, before) {
    const { cluster } = this;
    const rows = await cluster.control(index, 'list_queues', '--no-table-headers', 'name', 'pid');
    const leaders = new Map(Array.from(rows.matchAll(/^(.*)\t.*?(\w+)@/gm), ([, queue, node]) => [queue, node]));
    const lasting = [...leaders.keys()].filter((queue) => before.has(queue));
    const moves = lasting.filter((queue) => leaders.get(queue) !== before.get(queue)).length;
    this.#moves += moves;
    if (moves > 0) this.#rounds++;
    const own = lasting.filter((queue) => leaders.get(queue) === cluster.nodes[index].name);
    const pattern = `^(${own.map((queue) => queue.replace(/[^\w-]/g, '.')).join('|')})$`;
    await cluster.control(index, 'rebalance', 'all', '--queue-pattern', pattern);
    return leaders;
  }

  /** @returns `{ text, failures }` */
  async report(minutes) {
    const failures = [];
    if (this.#rounds < Math.floor((minutes * 60_000) / roundMsMax)) {
      failures.push(`leaders have changed in only ${this.#rounds} rounds; last error: ${this.#lastError}`);
    }
    const [trace] = JSON.parse(await this.cluster.command(2, 'list_traces', '--formatter', 'json'));
    if (trace === undefined || trace.state === 'failed') failures.push('the trace has ended');
    const text = `Leaders have changed ${this.#moves} times, in ${this.#rounds} rounds. The trace is ${trace?.state}.`;
    return { text, failures };
  }
}
