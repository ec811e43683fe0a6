/** The command `warrenctl migrate`. The node does the work; this file prints its results. */
import { setTimeout as delay } from 'node:timers/promises';
import { textOf as fieldOf } from '../../admin/admin-codec.ts';
import { type CommandContext, command } from '../../cli/command.ts';
import { CommandFailure, ExitCode } from '../../cli/exit-code.ts';
import { tableCell } from '../../cli/formatters.ts';
import { UsageMistake } from '../../cli/options.ts';
import type { Report } from './check.ts';
import { textOf, UNUSED_MS } from './plan.ts';
import type { Application } from './source.ts';
import type { Ending, Left, QueueStatus, Status } from './steps.ts';

const STEPS = ['check', 'start', 'status', 'finish', 'abort'];
const BAR_WIDTH = 20;
const POLL_MS = 1000;
/** `finish` and `abort` wait for messages until their number has not fallen for this long. */
const STALLED_MS = 3 * UNUSED_MS;
const NONE = 'No migration is running. Begin with: warrenctl migrate check http://USER:PASSWORD@HOST:15672';

export const migrateCommand = command({
  name: 'migrate',
  group: 'Definitions',
  usage: 'check <url> | start <url> | status | finish | abort [--amqp-url <url>] [--force]',
  summary: 'Moves a running RabbitMQ to this cluster, or back.',
  details: `
check <url>\treads the old broker and changes nothing. <url> is http://USER:PASSWORD@HOST:15672, or - for standard input
start <url>\tcopies the definitions, and moves messages to the broker that has their consumers
status\tshows each queue, and the applications that still use the old broker
finish\tends the migration when nothing is left on the old broker
abort\tmoves waiting messages back, and ends the migration when nothing is left on Warren
--amqp-url\tthe AMQP port of the old broker, if it differs from the one that it reports
--force\tends the migration although something is left
`,
  args: [1, 2],
  flags: ['--amqp-url <url>', '--force'],
  check: ([step = '', url]) => {
    if (!STEPS.includes(step)) throw new UsageMistake(`migrate: expected one of ${STEPS.join(', ')}`);
    const needsUrl = step === 'check' || step === 'start';
    if (needsUrl !== (url !== undefined))
      throw new UsageMistake(`migrate ${step}: expected ${needsUrl ? 'a' : 'no'} URL`);
  },
  run: async (context) => {
    const [step = '', given = ''] = context.args;
    if (step === 'status') return show(context, await call<Status>(context, 'migration_status', {}), statusLines);
    if (step === 'finish' || step === 'abort') return end(context, step);
    const url = given === '-' ? (await context.world.readStdin()).trim() : given;
    const input = { step, url, amqp_url: context.options.own['amqpUrl'] };
    show(context, await call<Report>(context, 'migration_step', input), (report) => reportLines(report, step));
  },
});

async function call<Result>({ link }: CommandContext, name: string, input: object): Promise<Result> {
  return JSON.parse(fieldOf(await link.call('RunOperation', { name, inputJson: JSON.stringify(input) }), 'resultJson'));
}

function show<Result>(context: CommandContext, result: Result, linesOf: (result: Result) => readonly string[]): void {
  context.print(context.isJson ? `${JSON.stringify(result)}\n` : `${linesText(linesOf(result))}\n`);
}

/** Names come from clients and can contain control characters. */
function linesText(lines: readonly string[]): string {
  return lines.map((line) => tableCell(line)).join('\n');
}

async function end(context: CommandContext, step: 'finish' | 'abort'): Promise<void> {
  const side = step === 'abort' ? 'Warren' : 'the old broker';
  for (let fewest = Number.POSITIVE_INFINITY, stalledMs = 0; ; stalledMs += POLL_MS) {
    const ending = await call<Ending>(context, 'migration_step', {
      step,
      force: context.options.own['force'] === true,
    });
    const left = leftLines(ending, side);
    if (ending.state === 'none') return show(context, ending, () => [NONE]);
    if (ending.state === 'ended') {
      const verdict = left.length === 0 ? ` No application and no message is left on ${side}.` : '';
      return show(context, ending, () => [`The migration has ended.${verdict}`, ...left]);
    }
    const messages = ending.waiting.reduce((sum, each) => sum + each.messages, 0);
    if (messages < fewest) [fewest, stalledMs] = [messages, 0];
    if (ending.applications.length > 0 || stalledMs >= STALLED_MS) {
      const remedy =
        ending.applications.length > 0
          ? 'Switch these applications'
          : 'See migrate status for errors, and migrate check for what cannot move; migrate start adds new queues';
      const lines = ['The migration continues.', ...left, `${remedy}. Then repeat migrate ${step}, or add --force.`];
      throw new CommandFailure(ExitCode.unavailable, linesText(lines));
    }
    context.say(`Waiting for ${messages} messages on ${side} ...`);
    await delay(POLL_MS);
  }
}

function section(title: string, lines: readonly string[]): readonly string[] {
  return lines.length === 0 ? [] : ['', title, ...lines.map((line) => `  ${line}`)];
}

function leftLines({ applications, waiting }: Left, side: string): readonly string[] {
  const messages = waiting.map((each) => `${each.messages} in ${textOf(each)}`);
  return [
    ...section(`Still connected to ${side}:`, applications.map(applicationLine)),
    ...section(`Messages on ${side}:`, messages),
  ];
}

function applicationLine({ name, user, vhost, host, connections }: Application): string {
  return `${name}: user '${user}' in '${vhost}' from ${host}, ${connections} connection${connections === 1 ? '' : 's'}`;
}

function reportLines({ source, version, moves, findings }: Report, step: string): readonly string[] {
  const linesOf = (kind: string) =>
    findings
      .filter((finding) => finding.kind === kind)
      .flatMap(({ text, names, count, remedy }) => [
        `- ${text}`,
        `  ${names.join(', ')}${count > names.length ? ` and ${count - names.length} more` : ''}`,
        `  Remedy: ${remedy}`,
      ]);
  const counts = Object.entries(moves).map(([kind, count]) => `${kind}: ${count}`);
  return [
    `RabbitMQ ${version} at ${source}`,
    ...section(step === 'check' ? 'Will move:' : 'Moves:', [counts.join(', ')]),
    ...section('Behaves differently:', linesOf('differs')),
    ...section('Cannot move:', linesOf('stays')),
    '',
    step === 'check'
      ? 'Nothing was changed. Next: warrenctl migrate start, with the same URL.'
      : 'The migration is running. Switch your applications in any order, and watch warrenctl migrate status.',
  ];
}

function statusLines(status: Status & { readonly queue_count?: number }): readonly string[] {
  const { phase, source, source_error: error, queues, applications, queue_count: count = 0 } = status;
  if (phase === 'none') return [NONE];
  const titles = { moving: 'Moving from', returning: 'Moving back to', ending: 'Ending the migration from' };
  const width = Math.max(0, ...queues.map((queue) => textOf(queue).length));
  const lines = queues.map((queue) => `${textOf(queue).padEnd(width)}  ${progressOf(queue, phase === 'returning')}`);
  return [
    `${titles[phase]} ${source}`,
    ...section('Queues:', count > lines.length ? [...lines, `and ${count - lines.length} more`] : lines),
    ...section('Still connected to the old broker:', applications.map(applicationLine)),
    ...(error !== null || applications.length === 0 ? ['', error ?? 'No application uses the old broker.'] : []),
  ];
}

function progressOf(queue: QueueStatus, isReturning: boolean): string {
  const { progress, rate, seconds_left: seconds, direction, error } = queue;
  const bar = '#'.repeat(Math.floor(progress * BAR_WIDTH)).padEnd(BAR_WIDTH, '.');
  const way = { to_warren: ' to Warren', to_source: ' to the old broker', none: '' }[direction];
  return [
    `[${bar}] ${String(Math.floor(progress * 100)).padStart(3)} %`,
    `${isReturning ? queue.on_warren : queue.on_source} left`,
    `${rate}/s${way}`,
    ...(seconds ? [seconds < 120 ? `${seconds} s` : `${Math.round(seconds / 60)} min`] : []),
    `consumers: ${queue.consumers_on_source} old, ${queue.consumers_on_warren} new`,
    ...(error === null ? [] : [`error: ${error}`]),
  ].join('  ');
}
