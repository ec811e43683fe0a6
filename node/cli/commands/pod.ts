/**
 * The preStop hook of a Kubernetes pod. It moves the leadership of the node's queues to other nodes. If the
 * StatefulSet was made smaller, it also moves the node's replicas and removes the node from the cluster.
 *
 *   Kubernetes API -> departure -> Drain -> [StopApp -> Reset]
 *
 * Everything is done within --timeout, which must be shorter than the pod's terminationGracePeriodSeconds.
 * Source: docs/operating/clustering.md, "Before a pod ends".
 */
import { textField } from '../../admin/admin-codec.ts';
import { SERVICE_ACCOUNT_DIR } from '../../config/settings/kubernetes.ts';
import { NodeRefusal } from '../admin-link.ts';
import { type CommandContext, command } from '../command.ts';
import { CommandFailure, ExitCode } from '../exit-code.ts';
import { continues, type Departure, departureOf, podOf } from '../pod/departure.ts';
import { askWantedPods } from '../pod/stateful-set.ts';

const API_PATIENCE_MS = 2000;
/** Time reserved for stopping the broker and leaving the cluster, after the node's replicas have moved. */
const LEAVING_MS = 35_000;

export const podCommands = [
  command({
    name: 'pre_stop',
    group: 'Cluster',
    usage: '[--service-account <directory>] [--timeout <timeout>]',
    summary: "A Kubernetes pod's preStop hook: drains the node; one that is scaled away leaves the cluster for good",
    needs: () => 'nothing',
    run: preStop,
  }),
];

async function preStop(context: CommandContext): Promise<void> {
  const { link, options, nodeName, print } = context;
  const { isLeaving, reason, expectsMembers } = await departureIn(context);
  if (textField(await link.call('Ping', {}), 'appState') !== '') {
    print(`${nodeName} does not serve and stays what it is: ${reason}\n`);
    return;
  }
  const allMs = options.timeoutSeconds * 1000;
  const patienceMs = Math.round(Math.max(allMs / 2, allMs - LEAVING_MS));
  const whyNot = textField(await link.call('Drain', { isLeaving, patienceMs, reason, expectsMembers }), 'whyNot');
  if (!isLeaving) {
    if (whyNot !== '') throw new CommandFailure(ExitCode.unavailable, `${nodeName} is drained, but ${whyNot}`);
    print(`${nodeName} is drained and stays a member: ${reason}\n`);
    return;
  }
  const stays = (why: string): CommandFailure =>
    new CommandFailure(
      ExitCode.unavailable,
      `${nodeName} was to leave the cluster (${reason}) and stays a member: ${why}`,
    );
  if (whyNot !== '') throw stays(whyNot);
  await link.call('StopApp', {});
  try {
    await link.call('Reset', {});
  } catch (error) {
    if (error instanceof NodeRefusal) throw stays(error.message);
    throw error;
  }
  print(`${nodeName} has left the cluster for good: ${reason}\n`);
}

async function departureIn({ world, options }: CommandContext): Promise<Departure & { expectsMembers: boolean }> {
  const name = world.environment['POD_NAME'] ?? world.hostName;
  const pod = podOf(name);
  if (pod === null) return { isLeaving: false, reason: `${name} is no pod of a StatefulSet`, expectsMembers: false };
  const { serviceAccount } = options.own;
  const accountDir = typeof serviceAccount === 'string' ? serviceAccount : SERVICE_ACCOUNT_DIR;
  const wanted = await askWantedPods(world, pod.set, accountDir, API_PATIENCE_MS);
  return { ...departureOf(pod, wanted), expectsMembers: continues(wanted) };
}
