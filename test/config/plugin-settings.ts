/** Reads settings in both formats, and describes the ports that they give to the plugins of a protocol. */
import { parseClassicConfig } from '../../node/config/classic/classic-config.ts';
import { entryOfSet, type ResolvedConfig, resolveConfig } from '../../node/config/config.ts';
import { pluginProtocols } from '../../node/plugin-host/protocol-registry.ts';

export const configOf = (...lines: readonly string[]) => resolveConfig(lines.map((line) => entryOfSet(line)!));

export function classic(text: string): ResolvedConfig {
  const { entries, problems, warnings } = parseClassicConfig(text, 'rabbitmq.config');
  return resolveConfig(entries, problems, warnings);
}

export function portsOf(protocolName: string, { values }: ResolvedConfig): string {
  const { plugins } = pluginProtocols.find(({ name }) => name === protocolName)!;
  const plans = plugins.flatMap((plugin) => plugin.ports(values));
  return plans.map(({ protocol, address }) => `${protocol} ${address.host ?? '*'}:${address.port}`).join(', ');
}
