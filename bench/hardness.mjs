// Runs misbehaving clients, one after the other, against a new Warren process of this checkout or a running
// broker. For each one it measures the broker's memory and the latency of another client (the witness), and
// prints what the misbehaving client was told. The result is a Markdown table. The exit code is 1 if the
// witness was disconnected or the broker died.
//
// `--real-time` (root, Linux) gives broker and witness real-time priority, so that other programs hardly affect the
// figures. The misbehaving client has the next highest priority (nice -15).
import { setTimeout as delay } from 'node:timers/promises';
import { runAlarms } from './hardness/alarms.mjs';
import { runningBroker, startBroker } from './hardness/broker.mjs';
import { MemoryWatch, processorTime, startOffender, startWitness } from './hardness/children.mjs';
import { offenders } from './hardness/offenders.mjs';
import { describeMachine, markdownTable } from './support/figures.mjs';
import * as option from './support/option-table.mjs';

const alarmsName = 'alarms';
const options = option.read('node bench/hardness.mjs [options]', {
  only: {
    ...option.someOf([...Object.keys(offenders), alarmsName], 'misbehaving clients; by default all'),
    fallback: undefined,
    expected: 'names that --list shows',
  },
  seconds: option.seconds(3, 'seconds of each misbehaving client'),
  'real-time': option.flag('real-time priority for broker and witness; needs root'),
  uri: option.text('URI', 'a running broker, as amqp://...'),
  pid: option.whole(undefined, 'the process of that broker'),
  'mqtt-port': option.whole(undefined, 'its MQTT port'),
  program: option.text('FILE', 'starts this instead of bin/warren'),
  profile: option.text('FOLDER', 'writes a CPU profile of each broker there'),
  'node-flags': option.text('FLAGS', 'flags for the Node.js of the broker, separated by spaces'),
  list: option.flag('lists the misbehaving clients'),
});
/** Time for the broker to clean up after the misbehaving client has ended. */
const afterMs = 1500;

if (options.list) {
  for (const [name, { what }] of Object.entries(offenders)) console.log(`${name}: ${what}`);
  console.log(`${alarmsName}: memory and disk alarms under load`);
  process.exit(0);
}
const hasMqtt = options.uri === undefined || options['mqtt-port'] !== undefined;
const possible = Object.keys(offenders)
  .filter((name) => hasMqtt || !offenders[name].isMqtt)
  .filter((name) => options.uri === undefined || !offenders[name].needsOwnBroker);
const names = options.only ?? [...possible, alarmsName];

const isRealTime = options['real-time'];
const rows = [];
console.error(describeMachine());
for (const name of names.filter((name) => name !== alarmsName)) {
  const row = await runOne(name);
  rows.push(row);
  console.error(row.join(' | '));
}
if (rows.length > 0) {
  const columns = [
    'offender',
    'did',
    'RSS before / peak / after (RssAnon), MB',
    'ping p50 / p99 / max, ms',
    'event loop ran / waited for a processor, s',
    'was told',
  ];
  console.log(markdownTable(columns, rows));
}
if (names.includes(alarmsName) && options.uri === undefined) {
  console.log(`\n${await runAlarms({ program: options.program, isRealTime })}`);
}

async function runOne(name) {
  const { what, raisesAlarm = false } = offenders[name];
  const broker = await brokerFor(offenders[name]);
  const memory = new MemoryWatch(broker.pid);
  let witness = null;
  let offender = null;
  try {
    const { address } = broker;
    witness = await startWitness({ address, isRealTime, isPublishing: !raisesAlarm });
    const before = memory.look();
    offender = await startOffender({ name, address, seconds: options.seconds, isRealTime });
    const ranBefore = processorTime(broker.pid);
    witness.measure();
    const { did, told } = await offender.offend();
    await delay(afterMs);
    const ping = await witness.report();
    const after = memory.look();
    const ran = processorTime(broker.pid);
    const processor = ['ran', 'waited'].map((key) => (ran[key] - ranBefore[key]).toFixed(2)).join(' / ');
    const milliseconds = [ping.p50, ping.p99, ping.max].map((value) => value.toFixed(value < 10 ? 2 : 0)).join(' / ');
    const megabytes = (key) => [before[key], memory[key], after[key]].map((value) => value.toFixed(0)).join(' / ');
    return [`${name}: ${what}`, did, `${megabytes('rss')} (${megabytes('anon')})`, milliseconds, processor, told];
  } catch (error) {
    process.exitCode = 1;
    return [`${name}: ${what}`, `FAILED: ${error.message} ${broker.output()}`, '-', '-', '-', '-'];
  } finally {
    memory.stop();
    offender?.stop();
    witness?.stop();
    if (!broker.isRunning()) process.exitCode = 1;
    await broker.stop(options.profile === undefined ? 'SIGKILL' : 'SIGTERM');
  }
}

function brokerFor({ settings, isMqtt }) {
  const { uri, pid = null } = options;
  if (uri !== undefined) return runningBroker({ uri, pid, mqttPort: options['mqtt-port'] });
  const nodeFlags = options['node-flags']?.match(/\S+/g) ?? [];
  if (options.profile !== undefined) nodeFlags.push('--cpu-prof', `--cpu-prof-dir=${options.profile}`);
  return startBroker({ program: options.program, settings, nodeFlags, isRealTime, isMqtt });
}
