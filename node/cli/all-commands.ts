/** The list of the commands of warrenctl, in the order of its help. */
import type { CliCommand } from './command.ts';
import { accessCommands } from './commands/access.ts';
import { administrationCommands } from './commands/administration.ts';
import { autocompleteCommand } from './commands/autocomplete.ts';
import { backupCommands } from './commands/backup.ts';
import { changeCommands } from './commands/change.ts';
import { clusterCommands } from './commands/cluster.ts';
import { decommissionCommand } from './commands/decommission.ts';
import { definitionCommands } from './commands/definitions.ts';
import { explainCommands } from './commands/explain.ts';
import { healthCommands } from './commands/health.ts';
import { limitCommands } from './commands/limits.ts';
import { listCommands } from './commands/list.ts';
import { logCommands } from './commands/log.ts';
import { loginCommands } from './commands/logins.ts';
import { memberCommands } from './commands/members.ts';
import { membershipCommands } from './commands/membership.ts';
import { messageCommands } from './commands/messages.ts';
import { nodeCommands } from './commands/node.ts';
import { podCommands } from './commands/pod.ts';
import { replicaCommands } from './commands/replicas.ts';
import { reportCommands } from './commands/report.ts';
import { tlsCommands } from './commands/tls.ts';
import { declaredCommands } from './declared-commands.ts';
import { diagnosticsCommands } from './diagnostics/all.ts';
import { maintenanceCommands } from './maintenance/all.ts';
import { waitCommands } from './reach/wait-commands.ts';

/** Returns the commands of the core together with `added`. The deprecated ones come last. */
export function allCommands(added: readonly CliCommand[]): readonly CliCommand[] {
  const commands: readonly CliCommand[] = [
    ...nodeCommands,
    ...waitCommands,
    ...healthCommands,
    ...tlsCommands,
    ...messageCommands,
    ...backupCommands,
    ...explainCommands,
    ...clusterCommands,
    decommissionCommand,
    ...podCommands,
    ...added,
    ...membershipCommands,
    ...replicaCommands,
    ...memberCommands,
    ...listCommands,
    ...accessCommands,
    ...loginCommands,
    ...logCommands,
    ...reportCommands((name) => commands.find((command) => command.name === name) ?? null),
    ...limitCommands,
    ...changeCommands,
    ...definitionCommands,
    ...declaredCommands,
    ...administrationCommands,
    ...diagnosticsCommands,
    ...maintenanceCommands,
    autocompleteCommand(() => commands),
  ];
  const rankOf = ({ group }: CliCommand): number => (group === 'Deprecated' ? 1 : 0);
  return commands.toSorted((a, b) => rankOf(a) - rankOf(b));
}
