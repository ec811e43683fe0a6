/** The commands that save and load a backup. Both verify its checksums, and report their progress on standard error. */
import { BadBackup, Coverage, FrameReader } from '../../../proto/backup/frames.ts';
import { errorText } from '../../../proto/base/text/error-text.ts';
import { bytesOf, type Fields, textField, textsOf } from '../../admin/admin-codec.ts';
import { count } from '../../base/words.ts';
import { LinkFault, NodeRefusal } from '../admin-link.ts';
import { type CliCommand, type CommandContext, commandWith } from '../command.ts';
import { CommandFailure, ExitCode } from '../exit-code.ts';
import { tableCell } from '../formatters.ts';
import { UsageMistake } from '../options.ts';

const command = commandWith({ group: 'Messages' });
const PROGRESS_MS = 2000;

export const backupCommands: readonly CliCommand[] = [
  command({
    name: 'backup',
    usage: '<file_path | "-"> [--vhost <vhost>]',
    summary: 'Saves the definitions and messages of a running cluster, or of one vhost',
    details: 'If the file may lack messages, it is kept, and the command exits with 75.',
    args: 1,
    check: ([path], _options, world) => {
      if (path === '-' && world.isTerminal) throw new UsageMistake('a backup is binary: redirect the output');
    },
    run: backup,
  }),
  command({
    name: 'restore',
    usage: '<file_path | "-"> [--vhost <vhost>] [--queue <queue> [--to-queue <queue>]] [--with-access] [--dry-run]',
    summary: 'Loads a backup, or one of its vhosts or queues. It can be repeated after an interruption',
    details: 'Users, permissions, limits and links that were removed or changed since the backup need --with-access.',
    args: 1,
    check: (_args, { own, vhost }) => {
      if ([vhost, own['queue'], own['toQueue']].includes(''))
        throw new UsageMistake('expected a name that is not empty');
      if (own['toQueue'] !== undefined && own['queue'] === undefined)
        throw new UsageMistake('--to-queue needs --queue');
    },
    run: restore,
  }),
];

async function backup(context: CommandContext): Promise<void> {
  const { link, world, args, options } = context;
  let doubt = 'the backup may lack messages that moved between queues';
  const notes: string[] = [];
  async function* parts(): AsyncGenerator<Buffer> {
    try {
      for await (const reply of link.stream('Backup', options.isVhostGiven ? { vhost: options.vhost } : {})) {
        const note = textField(reply, 'note');
        if (note === '') yield bytesOf(reply, 'data');
        else notes.push(note);
      }
    } catch (error) {
      if (!(error instanceof NodeRefusal) || error.kind !== 'incomplete') throw error;
      doubt = error.message; // a refusal that follows the end of the file
    }
  }
  const coverage = await step(context, 'Saved', ExitCode.output, parts(), (checked) =>
    world.writeBytes(args[0]!, checked),
  );
  for (const note of options.isQuiet ? [] : notes) world.writeErr(`${note}\n`);
  if (coverage === Coverage.complete) return;
  throw new CommandFailure(
    ExitCode.temporary,
    `Error:\n${doubt}. The file can be restored. Keep the previous backup, and try again`,
    true,
  );
}

async function restore(context: CommandContext): Promise<void> {
  const { link, world, args, options } = context;
  const path = args[0]!;
  if (path !== '-' && world.isFile(path)) {
    await step(context, 'Verified', ExitCode.data, world.readBytes(path), async (checked) => {
      for await (const _part of checked);
    });
    await link.call('Ping', {}); // renews the token if that has taken long
  }
  const { queue = '', toQueue = '', withAccess = false, dryRun = false } = options.own;
  const asked = { vhost: options.isVhostGiven ? options.vhost : '', queue, toQueue, withAccess, dryRun };
  const isWhole = !options.isVhostGiven && queue === '' && !dryRun;
  let summary = '';
  const coverage = await step(
    context,
    isWhole ? 'Restored' : 'Read',
    ExitCode.data,
    world.readBytes(path),
    async (checked) => {
      const reply = await link.send('Restore', requestsOf(checked, asked));
      summary = textField(reply, 'summary');
      if (dryRun) world.writeOut('Dry run: nothing was changed. A restore would:\n');
      for (const line of isWhole ? [] : textsOf(reply, 'lines')) world.writeOut(`${line}\n`);
      for (const note of textsOf(reply, 'notes')) world.writeErr(`Warning: ${note.replace(/[^\n]+/g, tableCell)}\n`);
    },
  );
  if (!isWhole && !options.isQuiet) world.writeErr(`${summary}\n`);
  if (coverage === Coverage.uncertain)
    world.writeErr('Warning: the backup may lack messages that moved while it was made\n');
}

/**
 * Passes the parts of a backup to `use`, while it verifies them and reports the progress. Resolves with its `Coverage`.
 * @param code the exit code after a fault of the file
 */
async function step(
  { world, args: [path], options }: CommandContext,
  verb: string,
  code: ExitCode,
  parts: AsyncIterable<Buffer>,
  use: (checked: AsyncIterable<Buffer>) => Promise<void>,
): Promise<number | null> {
  const reader = new FrameReader();
  const startMs = performance.now();
  const report = (end: string): void => {
    const size = `${(reader.offset / 1e6).toFixed(1)} MB`;
    if (!options.isQuiet) world.writeErr(`${verb} ${count(reader.messageCount, 'message')}, ${size}${end}\n`);
  };
  let reported = 0;
  const timer = setInterval(() => {
    report(reader.offset > reported ? ' so far' : ' so far. Waiting: warrenctl explain shows alarms and slow queues');
    reported = reader.offset;
  }, PROGRESS_MS);
  try {
    await use(verified(parts, reader));
    report(`, in ${((performance.now() - startMs) / 1000).toFixed(1)} s`);
    return reader.coverage;
  } catch (error) {
    if (error instanceof NodeRefusal || error instanceof LinkFault) throw error;
    const name = path === '-' ? 'the backup' : path;
    if (error instanceof BadBackup) throw new CommandFailure(code, `Error:\n${name} ${error.message}`, true);
    const isOfSystem = error instanceof Error && 'code' in error;
    throw isOfSystem ? new CommandFailure(code, `Error:\n${name}: ${errorText(error)}`, true) : error;
  } finally {
    clearInterval(timer);
  }
}

async function* verified(parts: AsyncIterable<Buffer>, reader: FrameReader): AsyncGenerator<Buffer> {
  for await (const part of parts) {
    for (const _frame of reader.push(part));
    yield part;
  }
  reader.end();
}

async function* requestsOf(parts: AsyncIterable<Buffer>, asked: Fields): AsyncGenerator<Fields> {
  for await (const data of parts) yield { ...asked, data };
}
