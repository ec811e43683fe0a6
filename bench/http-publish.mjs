// Measures confirmed HTTP publishes with wrk: persistent messages to a durable queue on a single node, without and
// with an Idempotency-Key. `node bench/http-publish.mjs`, after `npm run build`. Needs the program wrk.
// The exit code is 1 if a request failed, or if the queue does not have the confirmed messages.
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { connect } from 'amqplib';
import { processorTime } from './hardness/children.mjs';
import { WarrenNode } from './support/broker-node.mjs';
import { less, more } from './support/figures.mjs';
import * as option from './support/option-table.mjs';
import { runSuite } from './support/suite.mjs';
import { Workshop } from './support/workshop.mjs';

const options = option.read('node bench/http-publish.mjs [options]', {
  only: option.someOf(['form', 'raw', 'keyed']),
  rounds: option.rounds(3, 'runs of each scenario'),
  warmup: option.whole(5, 'seconds of load before each measurement', 0),
  seconds: option.whole(10, 'measured seconds per run'),
  connections: option.whole(256, 'open connections'),
  size: option.whole(256, 'bytes of the message body', 0),
});
const body = 'x'.repeat(options.size);
const form = { type: 'application/x-www-form-urlencoded', query: '', body: `delivery_mode=2&body=${body}` };
const scenarios = {
  form: { ...form, title: 'form' },
  raw: { title: 'raw body', type: 'text/plain', query: '?delivery_mode=2', body },
  keyed: { ...form, title: 'form with Idempotency-Key', isKeyed: true },
};

const workshop = new Workshop();
await runSuite({
  options,
  subjects: [{ title: 'Warren' }],
  scenarios: options.only.map((key) => scenarios[key]),
  figures: [
    more('publishes', '/s', 'rate'),
    less('p50', 'ms', 'p50Ms'),
    less('p99', 'ms', 'p99Ms'),
    less('event loop per publish', 'us', 'processorUs'),
  ],
  isInterleaved: true,
  remark: `${options.connections} connections, ${options.size} B`,
  run(_, scenario) {
    const node = new WarrenNode(workshop);
    return measure(node, scenario).finally(() => node.discard());
  },
});

async function measure(node, scenario) {
  node.settings = ['warren.http_publish.ip=127.0.0.1', 'management.tcp.listener=none', 'prometheus.tcp.listener=none'];
  const port = await node.startWithPort((free) => [`warren.http_publish.port=${free}`]);
  const model = await connect(`amqp://127.0.0.1:${node.port}`);
  model.on('error', () => {}); // expected after a failed run, when the node is discarded
  const channel = await model.createChannel();
  await channel.assertQueue('bench', { durable: true });
  const url = `http://127.0.0.1:${port}/%2f/amq.default/bench${scenario.query}`;
  const warmup = options.warmup > 0 ? await runWrk(node, url, scenario, 'warmup', options.warmup) : { count: 0 };
  const before = processorTime(node.pid).ran;
  const { count, seconds, p50Ms, p99Ms } = await runWrk(node, url, scenario, 'measured', options.seconds);
  const processorUs = ((processorTime(node.pid).ran - before) * 1e6) / count;
  const { messageCount } = await channel.checkQueue('bench');
  if (messageCount < warmup.count + count) {
    throw new Error(`${warmup.count + count} publishes were confirmed, but the queue has ${messageCount}`);
  }
  await model.close();
  return { rate: count / seconds, p50Ms, p99Ms, processorUs };
}

/** @param phase makes the keys of this run unique */
async function runWrk(node, url, scenario, phase, seconds) {
  const script = join(node.folder, 'requests.lua');
  writeFileSync(script, scriptOf(scenario, phase));
  const words = ['-t1', `-c${options.connections}`, `-d${seconds}s`, '--timeout', '30s', '-s', script, url];
  const { status, stdout, stderr } = await workshop.run('wrk', words, { withinMs: (seconds + 60) * 1000 });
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
