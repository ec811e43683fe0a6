// Measures confirmed HTTP publishes with wrk: persistent messages to a durable queue on a single node, without and
// with an Idempotency-Key. `node bench/http-publish.mjs`, after `npm run build`. Needs the program wrk.
// The exit code is 1 if a request failed, or if the queue does not have the confirmed messages.
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { connect } from 'amqplib';
import { processorTime } from './hardness/children.mjs';
import { WarrenNode } from './support/broker-node.mjs';
import { describeMachine, markdownTable, median, number } from './support/figures.mjs';
import { exitWithUsage, readOptions } from './support/options.mjs';
import { findFreePort, waitUntilListening } from './support/serving.mjs';
import { Workshop } from './support/workshop.mjs';

const RATE_TARGET = 15_000;
const P99_MS_TARGET = 30;
const usage = `node bench/http-publish.mjs [options]
  --only LIST      some of form,raw,keyed (all)
  --rounds N       runs of each scenario (3)
  --warmup S       seconds before each run (5)
  --seconds S      measured seconds per run (10)
  --connections N  open connections (256)
  --size BYTES     size of the message body (256)`;

const options = readOptions(usage, {
  only: { type: 'string', default: 'form,raw,keyed' },
  rounds: { type: 'string', default: '3' },
  warmup: { type: 'string', default: '5' },
  seconds: { type: 'string', default: '10' },
  connections: { type: 'string', default: '256' },
  size: { type: 'string', default: '256' },
});
const body = 'x'.repeat(Number(options.size));
const form = { type: 'application/x-www-form-urlencoded', query: '', body: `delivery_mode=2&body=${body}` };
const scenarios = {
  form: { ...form, title: 'form' },
  raw: { title: 'raw body', type: 'text/plain', query: '?delivery_mode=2', body },
  keyed: { ...form, title: 'form with Idempotency-Key', isKeyed: true },
};
const names = options.only.split(',');
if (names.some((name) => scenarios[name] === undefined)) exitWithUsage(usage);

const workshop = new Workshop();
try {
  const runs = [];
  for (let round = 1; round <= Number(options.rounds); round++) {
    for (const name of names) {
      runs.push({ name, ...(await measure(scenarios[name])) });
      console.error(`${name} round ${round}: ${number(runs.at(-1).rate)} publishes/s`);
    }
  }
  const rows = names.map((name) => {
    const medianOf = (figure) => number(median(runs.filter((run) => run.name === name).map((run) => run[figure])));
    return [scenarios[name].title, ...['rate', 'p50Ms', 'p99Ms', 'processorUs'].map(medianOf)];
  });
  const load = `${options.connections} connections, ${options.size} B`;
  console.log(`${describeMachine()}; ${load}; medians of ${options.rounds} rounds.\n`);
  const targets = [`publishes/s (target ${number(RATE_TARGET)})`, 'p50, ms', `p99, ms (target ${P99_MS_TARGET})`];
  console.log(markdownTable(['', ...targets, 'event loop, us per publish'], rows));
} finally {
  workshop.close();
}

async function measure(scenario) {
  const node = new WarrenNode(workshop);
  const port = await findFreePort();
  node.settings = [
    'warren.http_publish.ip=127.0.0.1',
    `warren.http_publish.port=${port}`,
    'management.tcp.listener=none',
    'prometheus.tcp.listener=none',
  ];
  await node.start();
  await waitUntilListening(port);
  const model = await connect(`amqp://127.0.0.1:${node.port}`);
  const channel = await model.createChannel();
  await channel.assertQueue('bench', { durable: true });
  const url = `http://127.0.0.1:${port}/%2f/amq.default/bench${scenario.query}`;
  const warmup = await runWrk(node, url, scenario, 'warmup', options.warmup);
  const before = processorTime(node.pid).ran;
  const { count, seconds, p50Ms, p99Ms } = await runWrk(node, url, scenario, 'measured', options.seconds);
  const processorUs = ((processorTime(node.pid).ran - before) * 1e6) / count;
  const { messageCount } = await channel.checkQueue('bench');
  if (messageCount < warmup.count + count) {
    throw new Error(`${warmup.count + count} publishes were confirmed, but the queue has ${messageCount}`);
  }
  await model.close();
  await node.discard();
  return { rate: count / seconds, p50Ms, p99Ms, processorUs };
}

/** @param phase makes the keys of this run unique */
async function runWrk(node, url, scenario, phase, seconds) {
  const script = join(node.folder, 'requests.lua');
  writeFileSync(script, scriptOf(scenario, phase));
  const words = ['-t1', `-c${options.connections}`, `-d${seconds}s`, '--timeout', '30s', '-s', script, url];
  const { status, stdout, stderr } = await workshop.run('wrk', words, { withinMs: (Number(seconds) + 60) * 1000 });
  if (status !== 0) throw new Error(`wrk ended with ${status}: ${stderr}`);
  const result = JSON.parse(stdout.trim().split('\n').at(-1));
  if (result.errors > 0) throw new Error(`${result.errors} requests failed:\n${stdout}`);
  return result;
}

function scriptOf({ type, body, isKeyed }, phase) {
  const keyed = `
local count, head, tail = 0
function init()
  wrk.headers["Idempotency-Key"] = "KEY"
  head, tail = wrk.format():match("^(.-)KEY(.*)$")
end
function request()
  count = count + 1
  return head .. "${phase}-" .. count .. tail
end`;
  return `
wrk.method = "POST"
wrk.body = "${body}"
wrk.headers["Content-Type"] = "${type}"
wrk.headers["Authorization"] = "Basic ${btoa('guest:guest')}"
${isKeyed ? keyed : ''}
function done(summary, latency)
  local e = summary.errors
  print(string.format('{"count":%d,"seconds":%f,"errors":%d,"p50Ms":%f,"p99Ms":%f}', summary.requests,
    summary.duration / 1e6, e.connect + e.read + e.write + e.status + e.timeout,
    latency:percentile(50) / 1000, latency:percentile(99) / 1000))
end`;
}
