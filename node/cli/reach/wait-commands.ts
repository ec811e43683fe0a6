/**
 * `wait` and `await_startup`, which entrypoint scripts run right after they have started a node in the background.
 * Data directory, cookie and pid file may not exist yet, so each attempt looks for them again.
 *
 * Source: rabbitmqctl 3.13.
 */
import { setTimeout as delay } from 'node:timers/promises';
import { parsePid } from '../../admin/reach/node-records.ts';
import { LinkFault } from '../admin-link.ts';
import { command, type OfflineContext } from '../command.ts';
import { CommandFailure, ExitCode } from '../exit-code.ts';
import { UsageMistake } from '../options.ts';
import { connect } from './connect.ts';
import { readOrNull } from './find-node.ts';

const RETRY_MS = 100;

export const waitCommands = [
  command({
    name: 'await_startup',
    group: 'Nodes',
    usage: '[--timeout <timeout>]',
    summary: 'Waits until the node serves clients',
    isLocal: true,
    run: awaitStartup,
    runOffline: awaitStartup,
  }),
  command({
    name: 'wait',
    group: 'Nodes',
    usage: '[<pidfile>] [--pid|-P <pid>] [--timeout <timeout>]',
    summary: 'Waits until the node serves clients, and fails as soon as its process ends',
    args: [0, 1],
    isLocal: true,
    run: wait,
    runOffline: wait,
  }),
];

/** Returns what is still missing, or null. @throws CommandFailure if waiting is pointless */
type Precondition = () => string | null;

async function wait(context: OfflineContext): Promise<void> {
  const precondition = processCheckOf(context);
  context.say(`Waiting for applications 'rabbit_and_plugins' to start on node '${context.nodeName}'`);
  await awaitStartup(context, precondition);
  context.say(`Applications 'rabbit_and_plugins' are running on node '${context.nodeName}'`);
}

function processCheckOf({ args, options, world, say }: OfflineContext): Precondition {
  const given = options.own['pid'];
  const file = args[0] ?? world.environment['RABBITMQ_PID_FILE'] ?? '';
  let pid = parsePid(String(given));
  if (given === undefined) {
    if (file === '') throw new UsageMistake('expected a pid file, --pid, or the variable RABBITMQ_PID_FILE');
    say(`Waiting for pid file '${file}' to appear`);
  } else if (args.length > 0) throw new UsageMistake('expected a pid file or --pid, not both');
  else if (pid === null) throw new UsageMistake(`--pid ${given}: expected a positive integer`);
  return () => {
    if (pid === null) {
      const found = parsePid(readOrNull(world, file) ?? '');
      if (found === null) return `${file} has no process id. A node writes the file that RABBITMQ_PID_FILE names`;
      // The file may be left over from the previous run. Keep waiting, because the new process replaces it.
      if (!world.isProcessRunning(found)) return `process ${found} in ${file} is not running`;
      pid = found;
      say(`pid is ${pid}`);
    }
    if (world.isProcessRunning(pid)) return null;
    throw new CommandFailure(ExitCode.unavailable, `process_not_running: there is no process ${pid}`);
  };
}

async function awaitStartup(context: OfflineContext, precondition: Precondition = () => null): Promise<void> {
  const { timeoutSeconds } = context.options;
  const untilMs = performance.now() + timeoutSeconds * 1000;
  for (;;) {
    const leftSeconds = Math.max(1, (untilMs - performance.now()) / 1000);
    const missing = precondition() ?? (await whyNotServing(context, leftSeconds));
    if (missing === null) return;
    if (performance.now() >= untilMs) {
      const text = `node ${context.nodeName} has not started within ${timeoutSeconds} seconds: ${missing}`;
      throw new CommandFailure(ExitCode.temporary, text);
    }
    await delay(RETRY_MS);
  }
}

async function whyNotServing({ options, world }: OfflineContext, timeoutSeconds: number): Promise<string | null> {
  try {
    const { link, appState } = await connect({ ...options, timeoutSeconds }, world);
    link.close();
    return appState === '' ? null : `its broker is ${appState}`;
  } catch (error) {
    // Expected faults: there is no cookie yet, or no answer. A wrong cookie is final, because waiting does not correct
    // it.
    if (error instanceof CommandFailure) return error.message;
    if (error instanceof LinkFault && error.kind !== 'wrong-cookie') return error.message;
    throw error;
  }
}
