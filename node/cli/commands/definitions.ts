/** warrenctl's commands that export and import definitions. Texts are rabbitmqctl's. */
import { bytesOf, type Fields, flagOf, numberOf, textsOf } from '../../admin/admin-codec.ts';
import { type CliCommand, type CommandContext, command } from '../command.ts';
import { CommandFailure, ExitCode } from '../exit-code.ts';
import type { CliOptions } from '../options.ts';

const PART_BYTES = 256 * 1024;

export const definitionCommands: readonly CliCommand[] = [
  command({
    name: 'export_definitions',
    group: 'Definitions',
    usage: '<file_path | "-"> [--format <json>] [--timeout <timeout>]',
    summary: 'Exports definitions in JSON.',
    args: 1,
    check: (_args, options) => checkFormat(options),
    banner: ([path]) => (path === '-' ? null : `Exporting definitions in JSON to a file at "${path}" ...`),
    run: async ({ link, args, world, print }) => {
      const parts: Buffer[] = [];
      for await (const part of link.stream('ExportDefinitions', {})) parts.push(bytesOf(part, 'json'));
      const json = Buffer.concat(parts).toString('utf8');
      if (args[0] === '-') print(json);
      else world.writeFile(args[0]!, json);
    },
  }),
  command({
    name: 'import_definitions',
    group: 'Definitions',
    usage:
      '<file_path | "-"> [--format <json>] [--dry-run] [--skip-if-unchanged] [--skip-unsupported] [--timeout <timeout>]',
    summary: 'Imports definitions in JSON, all of them or none.',
    args: 1,
    check: ([path], options, world) => {
      checkFormat(options);
      if (path !== '-') readDefinitionsFile(path!, world.readFile);
    },
    banner: ([path]) =>
      path === '-'
        ? 'Importing definitions in JSON from standard input ...'
        : `Importing definitions in JSON from a file at "${path}" ...`,
    run: async (context) => {
      const { link, args, options, world, print, say } = context;
      const json = args[0] === '-' ? await world.readStdin() : readDefinitionsFile(args[0]!, world.readFile);
      if (options.own['dryRun'] === true) return printPreview(context, json);
      const reply = await link.send('ImportDefinitions', partsOf(json, options));
      for (const note of textsOf(reply, 'notes')) print(`left out: ${note}\n`);
      for (const warning of textsOf(reply, 'warnings')) print(`Warning: ${warning}\n`);
      say(
        flagOf(reply, 'isUnchanged')
          ? 'Definitions are unchanged since the last import.'
          : 'Definitions were imported.',
      );
    },
  }),
];

async function printPreview({ link, options, print, say }: CommandContext, json: string): Promise<void> {
  const reply = await link.send('PreviewDefinitions', partsOf(json, options));
  const changes = textsOf(reply, 'changes');
  const more = numberOf(reply, 'changeCount') - changes.length;
  for (const change of changes) print(`${change}\n`);
  if (more > 0) print(`and ${more} more\n`);
  for (const effect of textsOf(reply, 'effects')) print(`${effect}\n`);
  for (const note of textsOf(reply, 'notes')) print(`left out: ${note}\n`);
  say('This was a dry run. Nothing was changed.');
}

function checkFormat(options: CliOptions): void {
  const format = options.own['format'] ?? '';
  if (format !== '' && format !== 'json') {
    throw new CommandFailure(ExitCode.usage, `format ${format}: expected json`);
  }
}

function readDefinitionsFile(path: string, read: (path: string) => string): string {
  try {
    return read(path);
  } catch (error) {
    // An unreadable file is an input error, not a bug.
    const isMissing = error instanceof Error && 'code' in error && error.code === 'ENOENT';
    const reason = isMissing ? `File ${path} does not exist` : `File ${path} cannot be read: ${String(error)}`;
    throw new CommandFailure(ExitCode.data, `Bad argument: ${reason}`);
  }
}

function* partsOf(json: string, { own }: CliOptions): Generator<Fields> {
  const bytes = Buffer.from(json);
  const flags = { skipUnsupported: own['skipUnsupported'] === true, skipIfUnchanged: own['skipIfUnchanged'] === true };
  for (let at = 0; at < bytes.length; at += PART_BYTES) {
    yield { json: bytes.subarray(at, at + PART_BYTES), ...flags };
  }
}
