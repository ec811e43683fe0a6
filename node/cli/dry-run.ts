/** Commands with `--dry-run`, which calls the preview of their method instead of the method itself. */
import { type Fields, numberOf, textsOf } from '../admin/admin-codec.ts';
import { type CliCommand, type CommandContext, command } from './command.ts';
import { tableCell } from './formatters.ts';
import type { CliOptions } from './options.ts';

type Declaration = Omit<Parameters<typeof command>[0], 'run'> & {
  readonly method: string;
  request(args: readonly string[], options: CliOptions): Fields;
};

export function previewableCommand({ method, request, ...declaration }: Declaration): CliCommand {
  const isDryRun = (options: CliOptions): boolean => options.own['dryRun'] === true;
  return command({
    ...declaration,
    usage: `${declaration.usage} [--dry-run]`,
    ownOptions: [...(declaration.ownOptions ?? []), 'dryRun'],
    banner: (args, options, node) => (isDryRun(options) ? null : (declaration.banner?.(args, options, node) ?? null)),
    run: async (context) => {
      const { link, args, options } = context;
      if (isDryRun(options)) printPreview(context, await link.call(`Preview${method}`, request(args, options)));
      else await link.call(method, request(args, options));
    },
  });
}

function printPreview({ print, say, isJson }: CommandContext, reply: Fields): void {
  const [effects, changes] = [textsOf(reply, 'effects'), textsOf(reply, 'changes')];
  const more = numberOf(reply, 'changeCount') - changes.length;
  if (isJson) {
    print(`${JSON.stringify({ effects, changes, more }, null, 2)}\n`);
    return;
  }
  // Names come from clients and can contain control characters.
  for (const line of [...changes, ...(more > 0 ? [`and ${more} more`] : []), ...effects]) print(`${tableCell(line)}\n`);
  say('This was a dry run. Nothing was changed.');
}
