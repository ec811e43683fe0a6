/** Reads settings in both formats, and describes the ports that they give to the plugins of a protocol. */

import { entryOfSet, type ResolvedConfig } from '../../node/config/config.ts';
import type { ClientProtocol } from '../../node/plugin-host/built-in.ts';
import { Catalogue } from '../../node/plugin-host/catalogue.ts';
import { builtInPlugins } from '../../node/wiring/built-in-plugins.ts';
import { parseClassicConfig, resolveConfig } from '../support/config.ts';

export const catalogue = new Catalogue(builtInPlugins);

export const configOf = (...lines: readonly string[]) => resolveConfig(lines.map((line) => entryOfSet(line)!));

export function classic(text: string): ResolvedConfig {
  const { entries, problems, warnings } = parseClassicConfig(text, 'rabbitmq.config');
  return resolveConfig(entries, problems, warnings);
}

export function portsText(ports: ClientProtocol['ports']): string {
  const plans = ports.flatMap((port) => port.plans);
  return plans.map(({ protocol, address }) => `${protocol} ${address.host ?? '*'}:${address.port}`).join(', ');
}
