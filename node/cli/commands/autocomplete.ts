/** The command that the completion scripts of shells call. */
import { type CliCommand, localCommand } from '../command.ts';

export function autocompleteCommand(all: () => readonly CliCommand[]): CliCommand {
  return localCommand({
    name: 'autocomplete',
    group: 'Help',
    usage: '[<prefix>]',
    summary: 'Lists the commands whose names begin with the prefix',
    args: [0, 1],
    run: async ({ args: [prefix = ''], print }) => {
      const names = ['help', 'version', ...all().map(({ name }) => name)];
      for (const name of names.sort()) if (name.startsWith(prefix)) print(`${name}\n`);
    },
  });
}
