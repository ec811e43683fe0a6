// Starts a node in the background, for `rabbitmq-server -detached`:
//
//   node detach.mjs PROGRAM [ARGUMENT...]
//
// Returns when the node serves. If the start fails, it prints the node's error message and returns its exit code. What
// the node writes to the console afterwards is discarded.
import { spawn } from 'node:child_process';
import { createInterface } from 'node:readline';

/** The longest wait. A member of a cluster may need other nodes that are started later. */
const WAIT_MS_MAX = 10_000;

const [program, ...words] = process.argv.slice(2);
const child = spawn(program, words, { detached: true, stdio: ['ignore', 'pipe', 'pipe'] });
child.stderr.pipe(process.stderr);
createInterface({ input: child.stdout }).on('line', (line) => {
  console.log(line);
  if (/^Warren \S+ serves as /.test(line)) process.exit(0);
});
child.on('error', (error) => console.error(`rabbitmq-server: ${error.message}`));
child.on('close', (code) => process.exit(code ?? 1));
setTimeout(() => {
  console.error('rabbitmq-server: the node is still starting; to wait for it, run: rabbitmqctl await_startup');
  process.exit(0);
}, WAIT_MS_MAX);
