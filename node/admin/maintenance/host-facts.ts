/** Describes this process and its machine, without secrets. With `--offline`, warrenctl describes its own process. */
import { getDefaultResultOrder, getServers } from 'node:dns';
import { lookup } from 'node:dns/promises';
import { networkInterfaces } from 'node:os';
import { AdminRefusal } from '../../base/admin-refusal.ts';
import { withoutSecrets } from '../../config/process-title.ts';
import { HIDDEN, hideUrlSecrets, isSecretName } from '../../config/secret.ts';

export type HostFacts = Readonly<Record<'commandLine' | 'variables' | 'interfaces' | 'resolver', readonly string[]>>;

/** Returns lines of text for each subject. */
export function hostFacts(): HostFacts {
  return {
    commandLine: [withoutSecrets([process.execPath, ...process.execArgv, ...process.argv.slice(1)])],
    variables: Object.keys(process.env)
      .filter((name) => /^(RABBITMQ|WARREN)_/.test(name))
      .sort()
      .map(variableLine),
    interfaces: Object.entries(networkInterfaces()).flatMap(([name, addresses = []]) => [
      `Interface ${name}`,
      ...addresses.map(({ address, netmask, mac }) => `  addr: ${address}, netmask: ${netmask}, hwaddr: ${mac}`),
    ]),
    resolver: [
      'Lookup order: native',
      `Result order: ${getDefaultResultOrder()}`,
      `Name servers: ${getServers().join(', ')}`,
    ],
  };
}

/** @throws AdminRefusal unavailable */
export async function resolveHost(host: string, isIpv6: boolean): Promise<readonly string[]> {
  try {
    return (await lookup(host, { all: true, family: isIpv6 ? 6 : 4 })).map(({ address }) => address);
  } catch (fault) {
    throw new AdminRefusal('unavailable', `Hostname does not resolve: ${fault}`);
  }
}

/**
 * Formats an environment variable. Arguments for Erlang are hidden completely, because they often contain the cookie or
 * a password.
 */
function variableLine(name: string): string {
  const isSecret = isSecretName(name.toLowerCase()) || name.endsWith('_ARGS');
  return `${name}=${isSecret ? HIDDEN : hideUrlSecrets(process.env[name] ?? '')}`;
}
