/** The command `warrenctl standby`. The nodes do the work; this file begins it, waits for it, and writes the files. */
import { renameSync, statSync } from 'node:fs';
import { setTimeout as delay } from 'node:timers/promises';
import { BadBackup, Coverage, FrameReader } from '../../../proto/backup/frames.ts';
import { errorText } from '../../../proto/base/text/error-text.ts';
import { bytesOf, textField } from '../../admin/admin-codec.ts';
import { count, duration, queueNames } from '../../base/words.ts';
import { LinkFault, NodeRefusal } from '../../cli/admin-link.ts';
import { type CommandContext, command } from '../../cli/command.ts';
import { CommandFailure, ExitCode } from '../../cli/exit-code.ts';
import { tableCell } from '../../cli/formatters.ts';
import { UsageMistake } from '../../cli/options.ts';
import type { Status } from './site/status.ts';

const STEPS = ['follow', 'status', 'export', 'switch', 'take_over', 'rejoin'];
const POLL_MS = 100;
const PROGRESS_MS = 5000;
/** `follow` waits this long for the first round, to show the mistakes of a configuration. */
const FIRST_ROUND_MS = 5000;

export const standbyCommand = command({
  name: 'standby',
  group: 'Messages',
  usage: 'follow | status | export <file> | switch | take_over | rejoin <file> [--accept-loss]',
  summary: 'Keeps a copy of another cluster on this one, and takes over from it',
  details: `
Run each step on the site that is, or becomes, the standby. Each can be interrupted and repeated.

follow\tmakes this empty cluster the standby. The node that gets the command stores the copy
status\tshows the role, the lag and the omissions. It works on both sites
export <file>\twrites the copy as a backup. - is standard output
switch\tcloses the other site, copies its last messages, and takes over
take_over\ttakes over from a site that is lost
rejoin <file>\tsaves the messages that the new site has not got, empties this site, and follows the new one
--accept-loss\tgoes on although the messages or queues that the command has named would be lost
`,
  args: [1, 2],
  check: ([step = '', file], _options, world) => {
    if (!STEPS.includes(step)) throw new UsageMistake(`standby: expected one of ${STEPS.join(', ')}`);
    const needsFile = step === 'export' || step === 'rejoin';
    if (needsFile !== (file !== undefined))
      throw new UsageMistake(`standby ${step}: expected ${needsFile ? 'a' : 'no'} file`);
    if (file === '-' && step === 'rejoin')
      throw new UsageMistake('standby rejoin: expected a file, because a pipe may lose it');
    if (file === '-' && world.isTerminal) throw new UsageMistake('a backup is binary: redirect the output');
  },
  run: async (context) => {
    const [step = ''] = context.args;
    if (step === 'status') return show(context, await statusOf(context));
    if (step === 'export') return exportCopy(context);
    if (step === 'switch' || step === 'take_over') return takeOver(context, step);
    if (step === 'rejoin') await rejoin(context);
    else await begin(context, 'follow');
    await waitFor(context, ({ role }) => role !== 'emptying');
    const untilMs = performance.now() + FIRST_ROUND_MS;
    show(context, await waitFor(context, (status) => status.lag_seconds !== null || performance.now() > untilMs));
  },
});

async function call<Result>({ link }: CommandContext, name: string, input: object): Promise<Result> {
  return JSON.parse(
    textField(await link.call('RunOperation', { name, inputJson: JSON.stringify(input) }), 'resultJson'),
  );
}

/** Resolves with the role after the step. */
async function begin(context: CommandContext, step: string): Promise<string> {
  const input = { step, accept_loss: context.options.own['acceptLoss'] === true };
  return (await call<{ readonly role: string }>(context, 'standby_step', input)).role;
}

async function statusOf(context: CommandContext): Promise<Status> {
  const status = await call<Status | null>(context, 'standby_status', {});
  if (status !== null) return status;
  throw new CommandFailure(ExitCode.configuration, 'this node knows no other site: set standby.other_site.1');
}

async function waitFor(context: CommandContext, isDone: (status: Status) => boolean): Promise<Status> {
  for (let saidAtMs = performance.now(); ; await delay(POLL_MS)) {
    const status = await statusOf(context);
    if (isDone(status)) return status;
    if (performance.now() < saidAtMs + PROGRESS_MS) continue;
    saidAtMs = performance.now();
    note(context, progressOf(status));
  }
}

function progressOf({ role, copy, problem }: Status): string {
  const awaited = copy === null || copy.awaited.length === 0 ? '' : `, for ${queueNames(copy.awaited)}`;
  const text =
    role === 'taking-over'
      ? `Restored ${megabytes(copy?.restored_bytes ?? 0)} so far`
      : `Waiting in role '${role}'${awaited}`;
  // A takeover does not need the other site.
  const isRelevant = problem !== null && !(role === 'taking-over' && problem.startsWith('the other site'));
  return isRelevant ? `${text}: ${problem}` : text;
}

async function takeOver(context: CommandContext, step: string): Promise<void> {
  await begin(context, step);
  const status = await waitFor(context, ({ role }) => role !== 'switching' && role !== 'taking-over');
  const { role, refusal, takeover } = status;
  if (role !== 'active')
    throw new CommandFailure(
      ExitCode.temporary,
      tableCell(refusal === null ? 'the switch was given up' : `the other site stays active: ${refusal}`),
    );
  for (const warning of takeover?.warnings ?? []) context.world.writeErr(`Warning: ${tableCell(warning)}\n`);
  if (context.isJson) show(context, status);
  else
    context.print(
      `This site serves clients.${takeover === null ? '' : ` It has the state of ${takeover.round_time}.`}\n`,
    );
  if (takeover?.is_complete !== false) return;
  throw new CommandFailure(
    ExitCode.data,
    'something was left out. The copy is kept: warrenctl standby export saves it',
  );
}

async function exportCopy(context: CommandContext): Promise<void> {
  if ((await save(context, 'ExportCopy')) === Coverage.complete) return;
  throw new CommandFailure(
    ExitCode.temporary,
    'the file may lack messages of skipped queues: see warrenctl standby status',
  );
}

/** A repetition never replaces the file of a site that has begun to empty itself. */
async function rejoin(context: CommandContext): Promise<void> {
  if ((await begin(context, 'retire')) !== 'retired')
    return note(context, 'This site has rejoined already. No file was written');
  keepEarlierFile(context);
  await save(context, 'ExportUnsent');
  await begin(context, 'empty');
}

/** The file of an earlier rejoin can be the only copy of its messages. */
function keepEarlierFile(context: CommandContext): void {
  const path = context.args[1]!;
  try {
    const stats = statSync(path, { throwIfNoEntry: false });
    if (stats?.isFile() !== true || stats.size === 0) return;
    const earlierPath = `${path}.${stats.mtime.toISOString().replaceAll(/[-:]/g, '')}`;
    renameSync(path, earlierPath);
    note(context, `The existing file is kept as ${earlierPath}`);
  } catch (error) {
    throw new CommandFailure(ExitCode.output, `${path}: ${errorText(error)}`);
  }
}

/** Writes the backup that a method returns, and verifies it. Resolves with its `Coverage`. */
async function save(context: CommandContext, method: string): Promise<number | null> {
  const path = context.args[1]!;
  const reader = new FrameReader();
  async function* parts(): AsyncGenerator<Buffer> {
    for await (const reply of context.link.stream(method, {})) {
      const [text, data] = [textField(reply, 'note'), bytesOf(reply, 'data')];
      if (text !== '') note(context, text);
      for (const _frame of reader.push(data));
      yield data;
    }
    reader.end();
  }
  await context.world.writeBytes(path, parts()).catch((error: unknown) => {
    const isOfFile = error instanceof BadBackup || (error instanceof Error && 'code' in error);
    if (error instanceof NodeRefusal || error instanceof LinkFault || !isOfFile) throw error;
    throw new CommandFailure(ExitCode.output, `${path}: ${errorText(error)}`);
  });
  note(context, `Saved ${count(reader.messageCount, 'message')}, ${megabytes(reader.offset)}`);
  return reader.coverage;
}

function show(context: CommandContext, status: Status): void {
  context.print(
    context.isJson
      ? `${JSON.stringify(status)}\n`
      : `${linesOf(status)
          .map((line) => tableCell(line))
          .join('\n')}\n`,
  );
}

function linesOf({
  role,
  generation,
  other_role: other,
  lag_seconds: lag,
  copy,
  problem,
  warnings,
  takeover,
}: Status): string[] {
  const lines = [
    `Role: ${role}, generation ${generation}`,
    `Other site: ${other ?? 'does not answer'}`,
    `Lag: ${lag === null ? 'no complete round is known' : `${lag.toFixed(1)} s`}`,
    takeover !== null && `Took over with the state of ${takeover.round_time}`,
    copy?.round_time && `Last complete round: ${copy.round_time}`,
    copy !== null && `Copy: on node ${copy.node}${copy.bytes === null ? '' : `, ${megabytes(copy.bytes)}`}`,
    copy?.takeover_seconds && `Expected takeover time: ${duration(1000 * copy.takeover_seconds)}`,
    copy?.awaited.length && `Waiting for: ${queueNames(copy.awaited, 10)}`,
    copy?.skipped.length && `Skipped: ${queueNames(copy.skipped, 10)}`,
    copy?.exclude && `Excluded: ${copy.exclude}`,
    problem !== null && `Problem: ${problem}`,
    ...warnings.map((warning) => `Warning: ${warning}`),
  ];
  return lines.filter((line) => typeof line === 'string');
}

function note({ world, options }: CommandContext, text: string): void {
  if (!options.isQuiet) world.writeErr(`${tableCell(text)}\n`);
}

function megabytes(bytes: number): string {
  return `${(bytes / 1e6).toFixed(1)} MB`;
}
