/** The command `warrenctl upgrade check`. It runs in warrenctl, because the nodes still have the previous release. */
import { command } from '../../../cli/command.ts';
import { UsageMistake } from '../../../cli/options.ts';

export const upgradeCommand = command({
  name: 'upgrade',
  group: 'Upgrade',
  usage: 'check',
  summary: 'Says what the upgrade to this version changes for a running cluster of the previous release',
  details: `
Run the warrenctl of the new version before you upgrade a node. It changes nothing. The exit codes are:
0\tthe upgrade can begin, and no changed default affects an object of this cluster
78\tthe upgrade can begin, but changed defaults affect the listed objects
69\tthe upgrade cannot begin now
`,
  args: 1,
  check: ([step]) => {
    if (step !== 'check') throw new UsageMistake('upgrade: expected check');
  },
  run: async (context) => (await import('./check.ts')).checkUpgrade(context),
});
