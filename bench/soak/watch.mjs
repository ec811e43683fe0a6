// Takes the samples of a soak test, and prints a line of progress every minute. Out: `samples` for summary.mjs.
import { once } from 'node:events';
import { appendFileSync, mkdirSync } from 'node:fs';
import { dirname } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { measureRestart } from './restart.mjs';
import { figuresOf, heapOf, percentile, processorSeconds } from './sampler.mjs';
import { amount } from './summary.mjs';

const sampleMs = 10_000;
const lineMs = 60_000;
/** A copy costs about a second of processor time. */
const copiesPerRun = 90;
const copyMsMin = 15_000;
/** The figures of a line, by the title of their column. */
const columns = {
  'in use': 'memory in use, bytes',
  private: 'private memory, bytes',
  files: 'open files',
  tables: 'file messages/N.ldb, bytes',
  MANIFEST: 'file messages/MANIFEST-N, bytes',
  LOG: 'file messages/LOG, bytes',
  'restart s': 'restart, seconds',
  'p99 ms': 'ping p99, ms',
};

export class Watch {
  samples = [];
  #startMs = performance.now();
  #endMs = null;
  #ending = new AbortController();
  /** By place: the latest figures, and the latest processor time. */
  #latest = new Map();
  #processor = new Map();

  /** @param file gets each sample as a line of JSON, unless it is null */
  constructor(world, ping, file) {
    this.world = world;
    this.ping = ping;
    this.file = file;
    if (file !== null) mkdirSync(dirname(file), { recursive: true });
  }

  /** The duration of the run so far, or until `end`. */
  get minutes() {
    return ((this.#endMs ?? performance.now()) - this.#startMs) / 60_000;
  }

  /** Resolves after `minutes` or `end`. Rejects if a copy of a node does not start. */
  async run(minutes) {
    const { broker } = this.world;
    console.log(row(['minute', ...Object.keys(columns), 'cpu %', 'published', 'open', 'findings']));
    const jobs = [this.#every(sampleMs, () => this.#sample()), this.#every(lineMs, () => this.#printLine())];
    if (broker.isOwn && process.platform === 'linux') {
      const node = broker.nodes[1];
      const copyMs = Math.max(copyMsMin, (minutes * 60_000) / copiesPerRun);
      jobs.push(this.#every(copyMs, () => this.#add(`a copy of ${node.name}`, () => measureRestart(broker, node))));
    }
    if (broker.isOwn) {
      const heap = async () => ({ 'heap, bytes': await heapOf(broker) });
      jobs.push(this.#every(lineMs, () => this.#add(`${broker.nodes[0].name} by warrenctl`, heap)));
    }
    const timer = setTimeout(() => this.end(), minutes * 60_000 + 100); // after the last line
    await Promise.all(jobs).finally(() => clearTimeout(timer));
  }

  end() {
    this.#endMs ??= performance.now();
    this.#ending.abort();
  }

  async #every(periodMs, work) {
    const { signal } = this.#ending;
    for (;;) {
      const waitMs = periodMs - ((performance.now() - this.#startMs) % periodMs) + 10; // a timer may fire early
      await delay(waitMs, null, { signal }).catch(() => {}); // expected: the run has ended
      if (signal.aborted) return;
      await work();
    }
  }

  async #sample() {
    const { broker } = this.world;
    for (const node of broker.nodes) {
      await this.#add(node.name, () => ({
        ...figuresOf(broker, node),
        'processor, %': this.#load(node.name, node.pid),
      }));
    }
    await this.#add('the clients', async () => {
      this.ping.postMessage('times');
      const [times] = await once(this.ping, 'message');
      const pings = { 'ping p50, ms': percentile(times, 0.5), 'ping p99, ms': percentile(times, 0.99) };
      return { ...pings, 'processor, %': this.#load('the clients', process.pid) };
    });
  }

  /** Returns the share of a core that a process has used since the last call. */
  #load(place, pid) {
    const now = { seconds: processorSeconds(pid), atMs: performance.now() };
    const before = this.#processor.get(place) ?? now;
    this.#processor.set(place, now);
    return ((now.seconds - before.seconds) / (now.atMs - before.atMs)) * 100_000;
  }

  async #add(place, measure) {
    const sample = { minute: this.minutes, place, figures: await measure() };
    this.samples.push(sample);
    this.#latest.set(place, sample.figures);
    if (this.file !== null) appendFileSync(this.file, `${JSON.stringify(sample)}\n`);
  }

  #printLine() {
    const { published, openCount, findings } = this.world;
    const valuesOf = (name) => [...this.#latest.values()].flatMap((figures) => figures[name] ?? []);
    const highest = Object.values(columns).map((name) => amount(percentile(valuesOf(name), 1)));
    const processor = valuesOf('processor, %').reduce((sum, value) => sum + (value || 0), 0);
    console.log(row([this.minutes.toFixed(0), ...highest, processor.toFixed(0), published, openCount, findings.total]));
  }
}

function row(cells) {
  return cells.map((cell) => String(cell).padStart(10)).join('');
}
