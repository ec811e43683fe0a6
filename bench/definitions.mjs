// Measures how long a dry run, an import and an export of definitions block the event loop of a node, after
// `npm run build`. The node runs in this process, with a data directory, and curl is the client. Prints a Markdown table.
import { execFile } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { startNode } from '../dist/node/index.js';
import { describeMachine, markdownTable, number } from './support/figures.mjs';
import * as option from './support/option-table.mjs';
import { Workshop } from './support/workshop.mjs';

const options = option.read('node bench/definitions.mjs [options]', {
  queues: option.whole(10_000, 'queues in the definitions'),
  bindings: option.flag('adds a binding for each queue'),
});
const names = Array.from({ length: options.queues }, (_, index) => `orders.${index}`);
const queues = names.map((name) => ({
  name,
  vhost: '/',
  durable: true,
  auto_delete: false,
  arguments: { 'x-max-length': 1000 },
}));
const bindings = options.bindings
  ? names.map((name) => ({ vhost: '/', source: 'amq.topic', destination: name, routing_key: name }))
  : [];

const collections = [];
new PerformanceObserver((list) => collections.push(...list.getEntries())).observe({ type: 'gc' });

const workshop = new Workshop();
const folder = workshop.makeFolder('definitions');
const file = join(folder, 'definitions.json');
writeFileSync(file, JSON.stringify({ queues, bindings }));
const config = { 'management.tcp.port': 0, 'management.tcp.ip': '127.0.0.1' };
const node = await startNode({ dataDir: join(folder, 'data'), config });
const url = `http://127.0.0.1:${node.ports.management}/api/definitions`;
try {
  await measure('loading the code of the API', url, '--data', '{}');
  const rows = [
    await measure('dry run', `${url}?dry_run=true`, '--data-binary', `@${file}`),
    await measure('import', url, '--data-binary', `@${file}`),
    await measure('second import, as a form', url, '--form', `file=@${file}`),
    await measure('export', url),
  ];
  console.log(`${describeMachine()}; ${number(queues.length)} queues, ${bindings.length} bindings.\n`);
  console.log(markdownTable(['request', 'total, ms', 'longest turn, ms', 'without garbage collection, ms'], rows));
} finally {
  await node.stop();
  workshop.close();
}

/** The length of a turn of the event loop is measured as the time between two calls of a 1 ms timer. */
async function measure(label, ...args) {
  const common = ['--fail', '--silent', '--show-error', '--user', 'guest:guest', '--output', join(folder, 'response')];
  const curl = promisify(execFile)('curl', [...common, ...args]);
  const timesMs = [performance.now()];
  const timer = setInterval(() => timesMs.push(performance.now()), 1);
  await curl.finally(() => clearInterval(timer));
  const turnsMs = timesMs.slice(1).map((endMs, index) => endMs - timesMs[index]);
  const ownMs = turnsMs.map((ms, index) => ms - collectionMs(timesMs[index], timesMs[index + 1]));
  return [label, ...[timesMs.at(-1) - timesMs[0], Math.max(...turnsMs), Math.max(...ownMs)].map(number)];
}

function collectionMs(fromMs, toMs) {
  const within = collections.filter(({ startTime }) => startTime >= fromMs && startTime < toMs);
  return within.reduce((sum, { duration }) => sum + duration, 0);
}
