/** All commands of this folder. */
import { clientCommands } from './clients.ts';
import { deprecatedCommands } from './deprecated.ts';
import { evalCommand } from './eval.ts';
import { resourceCommands } from './resources.ts';
import { scrubCommands } from './scrub.ts';
import { upgradeCommands } from './upgrade.ts';
import { vhostCommands } from './vhosts.ts';

export const maintenanceCommands = [
  ...clientCommands,
  ...resourceCommands,
  ...scrubCommands,
  ...upgradeCommands,
  ...vhostCommands,
  evalCommand,
  ...deprecatedCommands,
];
