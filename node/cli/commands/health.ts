/**
 * Health checks, as in rabbitmq-diagnostics. Each ends with exit code 0, or with 69 and a text that says what
 * is wrong. docs/operating/node.md says which check to use for which container probe.
 *
 * Source: rabbitmq-diagnostics 3.13.
 */

import { parsePeerAddress } from '../../../cluster/transport/peer/address.ts';
import { type Fields, messagesOf, numberOf, textField, textsOf } from '../../admin/admin-codec.ts';
import { listenerProtocolOf } from '../../admin/listener-names.ts';
import { hostOfListener, portsPassed } from '../../admin/port-check.ts';
import { type CommandContext, commandWith } from '../command.ts';
import { CommandFailure, ExitCode } from '../exit-code.ts';
import { findNode } from '../reach/find-node.ts';
import { resourceAlarmLines } from './cluster.ts';
import { listenerLine } from './node.ts';

const command = commandWith({ group: 'Monitoring, observability and health checks' });
const LOOPBACK = /^(localhost|127\..*|\[?::1\]?)$/;

export const healthCommands = [
  command({
    name: 'check_running',
    summary: 'Health check that exits with a non-zero code if the RabbitMQ app on the target node is not running',
    needs: () => 'nothing',
    banner: (_args, _options, nodeName) => `Checking if RabbitMQ is running on node ${nodeName} ...`,
    run: async (context) => {
      const { link, nodeName } = context;
      if (textField(await link.call('Ping', {}), 'appState') !== '') {
        const text = `RabbitMQ on node ${nodeName} is not running or has not fully booted yet (check with is_booting)`;
        throw new CommandFailure(ExitCode.unavailable, text);
      }
      pass(context, `RabbitMQ on node ${nodeName} is fully booted and running`, { node: nodeName });
    },
  }),
  command({
    name: 'check_local_alarms',
    summary: 'Health check that exits with a non-zero code if the target node reports any local alarms',
    banner: (_args, _options, nodeName) => `Asking node ${nodeName} to report any local resource alarms ...`,
    run: async (context) => {
      const { link, nodeName } = context;
      const alarms = textsOf(await link.call('Status', {}), 'alarms');
      if (alarms.length > 0) {
        throw new CommandFailure(ExitCode.unavailable, resourceAlarmLines(nodeName, alarms).join('\n'));
      }
      pass(context, `Node ${nodeName} reported no local alarms`, {});
    },
  }),
  command({
    name: 'check_port_connectivity',
    usage: '[--address <ip>]',
    flags: ['--listener-address <ip>'],
    summary: "Basic TCP connectivity health check for each listener's port on the target node",
    banner: (_args, _options, nodeName) => `Testing TCP connections to all active listeners on node ${nodeName} ...`,
    run: checkPorts,
  }),
  command({
    name: 'check_protocol_listener',
    usage: '<protocol>',
    summary: 'Health check that fails if the target node has no listener for the protocol, such as amqp/ssl',
    args: 1,
    banner: ([name], _options, nodeName) =>
      `Asking node ${nodeName} if there's an active listener for protocol ${name} ...`,
    run: (context) => checkListener(context, 'protocol', context.args[0]!),
  }),
  command({
    name: 'check_port_listener',
    usage: '<port>',
    summary: 'Health check that fails if the target node has no listener on the port',
    args: 1,
    banner: ([port], _options, nodeName) => `Asking node ${nodeName} if there's an active listener on port ${port} ...`,
    run: (context) => checkListener(context, 'port', context.args[0]!),
  }),
];

async function checkListener(context: CommandContext, key: 'protocol' | 'port', name: string): Promise<void> {
  const { link, nodeName } = context;
  const values = messagesOf(await link.call('Status', {}), 'listeners').map((listener) => listener[key]);
  const wanted = (key === 'protocol' ? listenerProtocolOf(name, values.map(String)) : null) ?? name;
  const found = values.find((value) => String(value) === wanted);
  if (found === undefined) {
    const others = `Found listeners for the following ${key}s: ${[...new Set(values)].sort().join(', ')}`;
    throw new CommandFailure(
      ExitCode.unavailable,
      `No listener for ${key} ${wanted} is active on node ${nodeName}. ${others}`,
    );
  }
  pass(context, `A listener for ${key} ${wanted} is running on node ${nodeName}.`, { node: nodeName, [key]: found });
}

async function checkPorts(context: CommandContext): Promise<void> {
  const { link, nodeName, world, options } = context;
  const host = parsePeerAddress(findNode(options, world).address)?.host ?? 'localhost';
  const isHere = LOOPBACK.test(host);
  const nodeHost = isHere ? 'localhost' : host;
  const status = await link.call('Status', {});
  // Readiness probes use this check. The ports of such a node stay open only for the queues that still work there.
  const cutOff = textField(status, 'cutOff');
  if (cutOff !== '') throw new CommandFailure(ExitCode.unavailable, `Node ${nodeName} is cut off: ${cutOff}`);
  const all = messagesOf(status, 'listeners');
  const listeners = all.filter((listener) => isHere || !LOOPBACK.test(textField(listener, 'interface')));
  const patienceMs = (options.timeoutSeconds * 1000) / (listeners.length + 1);
  const isOpen = await Promise.all(
    listeners.map((listener) =>
      world.canConnect(
        String(options.own['listenerAddress'] ?? hostOfListener(textField(listener, 'interface'), nodeHost)),
        numberOf(listener, 'port'),
        patienceMs,
      ),
    ),
  );
  const failed = listeners.filter((_listener, i) => isOpen[i] !== true);
  if (failed.length > 0) {
    const head = `Connection to ports of the following listeners on node ${nodeName} failed: `;
    throw new CommandFailure(ExitCode.unavailable, [head, ...failed.map(listenerLine)].join('\n'));
  }
  const ports = listeners.map((listener) => numberOf(listener, 'port'));
  pass(context, portsPassed(ports, nodeName), { node: nodeName, listeners });
}

/** @param details for output formats that programs read */
export function pass({ isJson, options, print }: CommandContext, text: string, details: Fields): void {
  if (isJson) print(`${JSON.stringify({ result: 'ok', ...details })}\n`);
  else if (!options.isSilent) print(`${text}\n`);
}
