/**
 * Runs a cluster with real faults: `npm run chaos`. `-- --help` lists the options. It uses real processes,
 * disks and sockets, and prints the faults, how long queues paused, and whether anything was lost.
 */
import '../support/checking.ts';
import { argument } from '../sim/arguments.ts';
import type { Book } from './book.ts';
import { Interrupted } from './interruption.ts';
import { run } from './run.ts';

const wiresOf = (text: string): 'namespaces' | 'relay' | null =>
  text === 'namespaces' || text === 'relay' ? text : null;

if (process.argv.includes('--help')) {
  console.log(`npm run chaos -- [options]
  --minutes N      how long (10)
  --seed N         the same faults in the same order again
  --nodes N        of the cluster (3)
  --only WORD      faults with this word in their name, such as sick
  --longest S      seconds that a fault lasts at most (8)
  --pause-max S    fail if a queue confirms nothing for longer while a majority and its copies are available,
                   or if a node with a hanging disk keeps its clients for more than 15 s
  --rate N         messages a second to each queue (100)
  --wires KIND     namespaces (root, Linux) or relay; by default what is possible
  --consume last   publish only, and take everything out at the end
  --protocols      add clients of AMQP 1.0, MQTT, STOMP, WebSocket, HTTP and the management API
  --exchanges      add messages through exchanges with state: delayed, deduplication, last value
  --set KEY=VALUE  a setting of all nodes; may be repeated
  --keep           leave the nodes' logs there`);
  process.exit(0);
}
// The reader has ended (`| head`). This is handled like Ctrl-C, which removes namespaces and mounts.
let isRead = true;
process.stdout.on('error', () => {
  if (isRead) process.kill(process.pid, 'SIGTERM');
  isRead = false;
});
const minutes = Number(argument('--minutes', '10'));
const { book, protocolBook, pauses, failures } = await run({
  seed: Number(argument('--seed', String(Date.now() % 1_000_000))),
  seconds: minutes * 60,
  nodes: Number(argument('--nodes', '3')),
  only: argument('--only', ''),
  perSecond: Number(argument('--rate', '100')),
  wires: wiresOf(argument('--wires', '')),
  longestMs: Number(argument('--longest', '8')) * 1000,
  pauseMsMax: Number(argument('--pause-max', 'Infinity')) * 1000,
  consumesLast: argument('--consume', '') === 'last',
  hasProtocols: process.argv.includes('--protocols'),
  hasExchanges: process.argv.includes('--exchanges'),
  keepsLogs: process.argv.includes('--keep'),
  settings: process.argv.filter((_, i) => process.argv[i - 1] === '--set'),
  say: (text) => console.log(`${new Date().toISOString().slice(11, 19)} ${text}`),
}).catch((error: unknown) => {
  if (!(error instanceof Interrupted)) throw error;
  console.log(error.message);
  process.exit(1);
});

printCounts('AMQP', book);
if (protocolBook !== null) printCounts('Other protocols', protocolBook);
console.log('\nThe longest time that a queue confirmed nothing, in seconds, median and worst:');
let passed = 0;
for (const [fault, times] of pauses) {
  passed += times.length;
  const sorted = [...times].sort((a, b) => a - b);
  const seconds = (ms: number): string => (ms / 1000).toFixed(1).padStart(6);
  console.log(`${seconds(sorted[sorted.length >> 1]!)}${seconds(sorted.at(-1)!)}  ${fault}, ${times.length} times`);
}
for (const failure of failures) console.log(failure);
const flaws = [...book.flaws, ...(protocolBook?.flaws ?? [])].map(([flaw, count]) => `${count} ${flaw}`).join(', ');
console.log(flaws === '' ? 'no message was lost, repeated or reordered against the rules' : flaws);
console.log(`${passed} passed, ${failures.length} failed`);
process.exitCode = failures.length === 0 ? 0 : 1;

function printCounts(title: string, { counts }: Book): void {
  console.log(`\n${title}:`);
  for (const [what, count] of [...counts].sort()) console.log(`${String(count).padStart(9)}  ${what}`);
}
