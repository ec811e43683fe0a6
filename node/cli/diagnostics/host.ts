/** Commands of rabbitmq-diagnostics about the node's process and machine. */
import { textsOf } from '../../admin/admin-codec.ts';
import { type HostFacts, hostFacts, resolveHost } from '../../admin/maintenance/host-facts.ts';
import { type CliCommand, type CommandContext, commandWith, type OfflineContext } from '../command.ts';
import { choiceOption, MONITORING, printResult } from '../commands/command-parts.ts';
import { CommandFailure, ExitCode } from '../exit-code.ts';
import type { CliOptions } from '../options.ts';

const command = commandWith({ group: MONITORING });

export const hostCommands: readonly CliCommand[] = [
  command({
    name: 'command_line_arguments',
    summary: 'Shows the command line of the node, without secrets',
    needs: () => 'nothing',
    banner: (_args, _options, nodeName) => `Command line arguments of node ${nodeName} ...`,
    run: (context) => printFacts(context, 'commandLine'),
  }),
  command({
    name: 'os_env',
    summary: "Lists the node's environment variables for RabbitMQ and Warren, without secrets",
    banner: (_args, _options, nodeName) =>
      `Listing RabbitMQ-specific environment variables defined on node ${nodeName}...`,
    run: (context) => printFacts(context, 'variables'),
  }),
  command({
    name: 'list_network_interfaces',
    usage: '[--offline]',
    summary: "Lists the network interfaces of the node's machine",
    needs: () => 'nothing',
    runOffline: async (context) => printOwnFacts(context, 'interfaces'),
    banner: (_args, _options, nodeName) => `Asking node ${nodeName} to report its network interfaces ...`,
    run: (context) => printFacts(context, 'interfaces'),
  }),
  command({
    name: 'resolver_info',
    usage: '[--offline]',
    summary: 'Shows how the node resolves host names',
    needs: () => 'nothing',
    runOffline: async (context) => printOwnFacts(context, 'resolver'),
    banner: (_args, _options, nodeName) =>
      `Asking node ${nodeName} for its effective hostname resolver (inetrc) configuration...`,
    run: (context) => printFacts(context, 'resolver'),
  }),
  command({
    name: 'resolve_hostname',
    usage: '<hostname> [--address-family <ipv4 | ipv6>] [--offline]',
    summary: 'Resolves a host name on the node',
    args: 1,
    needs: () => 'nothing',
    check: (_args, options) => void isIpv6(options),
    banner: ([host], options, nodeName) =>
      `Asking node ${nodeName} to resolve hostname ${host} to IPv${isIpv6(options) ? 6 : 4} addresses...`,
    run: async (context) => {
      const request = { name: context.args[0], isIpv6: isIpv6(context.options) };
      printAddresses(context, textsOf(await context.link.call('ResolveHost', request), 'names'));
    },
    runOffline: async (context) => {
      requireOffline(context);
      const addresses = await resolveHost(context.args[0]!, isIpv6(context.options)).catch((refusal: Error) => {
        throw new CommandFailure(ExitCode.unavailable, refusal.message);
      });
      printAddresses(context, addresses);
    },
  }),
];

async function printFacts(context: CommandContext, subject: keyof HostFacts): Promise<void> {
  const lines = textsOf(await context.link.call('DescribeHost', {}), subject);
  printResult(context, lines, lines);
}

function printOwnFacts(context: OfflineContext, subject: keyof HostFacts): void {
  requireOffline(context);
  const lines = hostFacts()[subject];
  printResult(context, lines, lines);
}

function requireOffline({ options, nodeName }: OfflineContext): void {
  if (options.own['offline'] === true) return;
  throw new CommandFailure(ExitCode.unavailable, `node ${nodeName} can't be reached; --offline asks this machine`);
}

function isIpv6(options: CliOptions): boolean {
  return choiceOption(options, 'addressFamily', ['ipv4', 'ipv6']) === 'ipv6';
}

function printAddresses(context: OfflineContext, addresses: readonly string[]): void {
  printResult(context, addresses, { result: 'ok', hostname: context.args[0], addresses });
}
