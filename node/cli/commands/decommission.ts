/**
 * `warrenctl decommission`: a node hands over all its queues, and leaves the cluster.
 *
 * The first call of `Decommission` marks the node as leaving, and the controller moves its replicas. The command shows the
 * progress, and repeats the call when nothing is left. The node then leaves within that one call. So the end of this
 * process leaves no step half done, and a repeated command continues.
 */
import { setTimeout as pause } from 'node:timers/promises';
import { type Fields, flagOf, textField, textsOf } from '../../admin/admin-codec.ts';
import { LinkFault, NodeRefusal } from '../admin-link.ts';
import { type CommandContext, command } from '../command.ts';
import { CommandFailure, ExitCode } from '../exit-code.ts';
import { tableCell } from '../formatters.ts';

const POLL_MS = 250;
/** Minimum time between two lines of progress. */
const PROGRESS_MS = 2000;
const HOW_TO_GO_ON = 'Repeat the command to continue, or run revive to keep the node.';

export const decommissionCommand = command({
  name: 'decommission',
  group: 'Cluster',
  usage: '[--dry-run] [--timeout <timeout>]',
  summary: 'Moves all durable queues of the node to other nodes, removes it from the cluster, and deletes its data',
  needs: ({ own }) => (own['dryRun'] === true ? 'running' : 'nothing'),
  banner: (_args, { own }, nodeName) =>
    `${own['dryRun'] === true ? 'Previewing the decommissioning of' : 'Decommissioning'} node ${nodeName} ...`,
  run: decommission,
});

async function decommission(context: CommandContext): Promise<void> {
  const { link, options, nodeName, isJson, print, say } = context;
  const preview = (await stateOf(context)) ?? {};
  const obstacle = textField(preview, 'obstacle');
  if (obstacle !== '') {
    throw new CommandFailure(ExitCode.unavailable, `${nodeName} cannot leave, and nothing was changed: ${obstacle}`);
  }
  const effects = textsOf(preview, 'effects');
  // Names come from clients and can contain control characters.
  if (!isJson) for (const effect of effects) print(`${tableCell(effect)}\n`);
  const isDryRun = options.own['dryRun'] === true;
  try {
    while (!isDryRun && !flagOf(await link.call('Decommission', {}), 'hasLeft')) await untilReady(context);
  } catch (error) {
    if (!(error instanceof LinkFault) || error.kind !== 'timeout') throw error;
    throw new CommandFailure(ExitCode.temporary, `The time is up, and ${nodeName} is still leaving. ${HOW_TO_GO_ON}`);
  }
  if (isJson) print(`${JSON.stringify({ node: nodeName, has_left: !isDryRun, effects })}\n`);
  else if (isDryRun) say('This was a dry run. Nothing was changed.');
  else {
    print(`${nodeName} has left the cluster, and its data directory is empty.\n`);
    say('Stop and disable its service. If it starts with the same configuration, it joins the cluster again.');
  }
}

/** Shows the progress until the node has nothing to wait for. @throws CommandFailure */
async function untilReady(context: CommandContext): Promise<void> {
  let shown = { text: '', atMs: -PROGRESS_MS };
  for (; ; await pause(POLL_MS)) {
    const state = await stateOf(context);
    if (state === null) return;
    if (!flagOf(state, 'isLeaving')) {
      throw new CommandFailure(ExitCode.unavailable, `${context.nodeName} stays a member: it was revived or restarted`);
    }
    const text = textField(state, 'waitsFor');
    if (text === '') return;
    if (text === shown.text || performance.now() - shown.atMs < PROGRESS_MS) continue;
    shown = { text, atMs: performance.now() };
    context.say(`Waiting for ${tableCell(text)} ...`);
  }
}

/** Returns null if the broker is stopped. `Decommission` then says whether the node has left. */
async function stateOf({ link }: CommandContext): Promise<Fields | null> {
  try {
    return await link.call('PreviewDecommission', {});
  } catch (error) {
    if (error instanceof NodeRefusal && error.kind === 'app-stopped') return null;
    throw error;
  }
}
