/** The command `warrenctl migrate`. The node does the work; this file prints its results. */
import { setTimeout as delay } from 'node:timers/promises';
import { textField } from '../../admin/admin-codec.ts';
import { type CommandContext, command } from '../../cli/command.ts';
import { CommandFailure, ExitCode } from '../../cli/exit-code.ts';
import { UsageMistake } from '../../cli/options.ts';
import type { Released } from './afterwards.ts';
import type { Report } from './check.ts';
import type { Ending, Left } from './ending.ts';
import { findingSection, linesText, section, show } from './lines.ts';
import { quotedName } from './plan.ts';
import type { QueueStatus, Status, VhostStatus } from './status.ts';
import type { Application } from './usage.ts';

const STEPS = ['check', 'start', 'status', 'finish', 'abort', 'release'];
const BAR_WIDTH = 20;
const POLL_MS = 500;
/** The length of each list in the text of `status`. */
const SHOWN_MAX = 10;
/** `finish` and `abort` wait until no message has moved for this long. */
const STALLED_MS = 30_000;
const NONE = 'No migration is running. Begin with: warrenctl migrate check http://USER:PASSWORD@HOST:15672';
const WAY_BACK = 'Nothing has moved. To go back after migrate finish, run migrate start, and then abort.';

export const migrateCommand = command({
  name: 'migrate',
  group: 'Definitions',
  usage:
    'check <url> | start <url> | status | finish | abort | release [-p <vhost>] [--close] [--unordered] [--force] [--amqp-url <url>]',
  summary: 'Moves a running RabbitMQ to this cluster, or back.',
  details: `
check <url>\treads the old broker and changes nothing. <url> is http://USER:PASSWORD@HOST:15672, or - for standard input
start <url>\tcopies the definitions, and relays the clients of this cluster to the old broker
status\tshows the virtual hosts, their queues, and the applications that connect to the old broker directly
finish\tcuts over: closes the clients, moves the backlogs, and ends the migration
abort\tmoves back what has been cut over, and ends the migration when no application uses Warren
release\tlets Warren serve the virtual hosts that refuse clients since abort
-p <vhost>\tlimits finish, abort or release to one virtual host
--close\tfinish makes the old broker refuse connections to its virtual hosts
--unordered\tclients do not wait for the backlog, so new messages can overtake it
--force\tcuts over and ends the migration although something is left
--amqp-url\tthe AMQP port of the old broker, if it differs from the one that it reports; also --mqtt-url and --stomp-url
--allow-plain-text	lets TLS clients and the cutover reach the old broker without TLS
`,
  args: [1, 2],
  flags: ['--mqtt-url <url>', '--stomp-url <url>', '--allow-plain-text'],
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
    if (step === 'release') return release(context);
    const url = given === '-' ? (await context.world.readStdin()).trim() : given;
    const { own, isVhostGiven } = context.options;
    if (isVhostGiven)
      throw new CommandFailure(ExitCode.usage, `migrate ${step} covers all virtual hosts: expected no -p`);
    const input = {
      step,
      url,
      amqp_url: own['amqpUrl'],
      mqtt_url: own['mqttUrl'],
      stomp_url: own['stompUrl'],
      allow_plain_text: own['allowPlainText'] || undefined,
    };
    show(context, await call<Report>(context, 'migration_step', input), (report) => reportLines(report, step));
  },
});

async function call<Result>({ link }: CommandContext, name: string, input: object): Promise<Result> {
  return JSON.parse(
    textField(await link.call('RunOperation', { name, inputJson: JSON.stringify(input) }), 'resultJson'),
  );
}

async function release(context: CommandContext): Promise<void> {
  const { vhost, isVhostGiven } = context.options;
  const input = { step: 'release', only_vhost: isVhostGiven ? vhost : undefined };
  show(context, await call<Released>(context, 'migration_step', input), ({ released }) =>
    released.length === 0 ? ['No virtual host is closed.'] : released.map((name) => `Warren serves '${name}'.`),
  );
}

async function end(context: CommandContext, step: 'finish' | 'abort'): Promise<void> {
  const { own, vhost, isVhostGiven } = context.options;
  const side = step === 'abort' ? 'Warren' : 'the old broker';
  const only_vhost = isVhostGiven ? vhost : undefined;
  const input = {
    step,
    only_vhost,
    close: own['close'],
    unordered: own['unordered'] === true,
    force: own['force'] === true,
  };
  if (step === 'finish') await sayFindings(context);
  for (let last = '', changedAtMs = 0; ; await delay(POLL_MS)) {
    const ending = await call<Ending>(context, 'migration_step', input);
    const left = [...leftLines(ending, side), ...section('Errors:', ending.errors ?? [])];
    if (ending.state === 'none') return show(context, ending, () => [NONE, ...(step === 'abort' ? [WAY_BACK] : [])]);
    if (ending.state !== 'running') {
      const verdict = left.length === 0 ? ` No application and no message is left on ${side}.` : '';
      const turned = `'${vhost}' is ${step === 'abort' ? 'back on the old broker' : 'cut over'}.`;
      const result = ending.state === 'ended' ? 'The migration has ended.' : turned;
      const moved = `Moved to ${step === 'abort' ? 'the old broker' : 'Warren'}: ${counted(ending.moved ?? 0, 'message')}.`;
      return show(context, ending, () => [
        result + verdict,
        ...left,
        ...(left.length > 0 ? [''] : []),
        moved,
        ...(ending.notes ? ['', ...ending.notes] : []),
      ]);
    }
    const messages = ending.waiting.reduce((sum, each) => sum + each.messages, 0);
    const progress = `${messages} ${ending.moved}`;
    if (progress !== last) [last, changedAtMs] = [progress, performance.now()];
    if (ending.is_refused || ending.applications.length > 0 || performance.now() - changedAtMs >= STALLED_MS) {
      const head = ending.is_refused ? 'The cutover has not begun.' : 'The migration continues.';
      const lines = [head, ...left, '', ...remedyLines(ending, step)];
      throw new CommandFailure(ExitCode.unavailable, linesText(lines));
    }
    context.say(messages === 0 ? 'Waiting for the cutover ...' : `Waiting for ${messages} messages on ${side} ...`);
  }
}

function remedyLines({ applications, errors = [], advice = [], is_refused }: Ending, step: string): readonly string[] {
  const isHeld = !is_refused && applications.length === 0;
  return [
    ...(applications.length > 0 ? ['Switch these applications.'] : []),
    ...(is_refused && errors.length > 0 ? ['Correct these errors.'] : []),
    ...advice,
    `Then repeat migrate ${step}. With ${isHeld ? '--unordered, no client waits meanwhile. With ' : ''}--force, what is listed stays behind.`,
  ];
}

/** Names what cannot move, before anything changes. The cutover itself reports a broker that cannot be checked. */
async function sayFindings(context: CommandContext): Promise<void> {
  const report = await call<Report>(context, 'migration_step', { step: 'check' }).catch(() => null);
  if (report !== null && report.findings.length > 0) context.say(linesText([...findingLines(report).slice(1), '']));
}

/** Shows the first lines, and says how many follow. */
function shortSection(title: string, lines: readonly string[], count = lines.length): readonly string[] {
  const shown = lines.slice(0, SHOWN_MAX);
  return section(title, count > shown.length ? [...shown, `and ${count - shown.length} more`] : shown);
}

function counted(count: number, noun: string): string {
  return `${count} ${noun}${count === 1 ? '' : 's'}`;
}

function leftLines({ applications, waiting, unknown = [] }: Left, side: string): readonly string[] {
  const messages = waiting.map((each) => `${each.messages} in ${quotedName(each)}`);
  return [
    ...section(`Still connected to ${side}:`, applications.map(applicationLine)),
    ...section(`Messages on ${side}:`, messages),
    ...section(`Unknown, so messages may be left on ${side}:`, unknown),
  ];
}

function applicationLine({ name, user, vhost, host, connections, problem }: Application): string {
  const count = counted(connections, 'connection');
  return `${name}: user '${user}' in '${vhost}' from ${host}, ${count}${problem ? `; after the cutover: ${problem}` : ''}`;
}

function findingLines({ findings }: Report): readonly string[] {
  const { differs = [], stays = [] } = Object.groupBy(findings, ({ kind }) => kind);
  return [...findingSection('Behaves differently:', differs), ...findingSection('Cannot move:', stays)];
}

function reportLines(report: Report, step: string): readonly string[] {
  const counts = Object.entries(report.moves).map(([kind, count]) => `${kind}: ${count}`);
  return [
    `RabbitMQ ${report.version} at ${report.source}`,
    ...section(step === 'check' ? 'Will move:' : 'Moves:', [counts.join(', ')]),
    ...findingLines(report),
    '',
    step === 'check'
      ? 'Nothing was changed. Next: warrenctl migrate start, with the same URL.'
      : 'The migration is running. Switch your applications in any order, and watch warrenctl migrate status.',
  ];
}

export function statusLines(status: Status & { readonly queue_count?: number }): readonly string[] {
  const { phase, source, vhosts, applications, relayed, queue_count: count = status.queues.length } = status;
  const aborted = shortSection(
    'Closed since migrate abort; warrenctl migrate release opens them:',
    (status.aborted ?? []).map((name) => `'${name}'`),
  );
  if (phase === 'none') return [NONE, ...aborted];
  const titles = { moving: 'Moving from', returning: 'Moving back to' };
  const queues = status.queues.slice(0, SHOWN_MAX);
  const width = Math.max(0, ...queues.map((queue) => quotedName(queue).length));
  const lines = queues.map((queue) => `${quotedName(queue).padEnd(width)}  ${progressOf(queue)}`);
  const rankOf = ({ error, held }: VhostStatus) => (error !== null ? 0 : held !== 0 ? 1 : 2);
  const linesOf = (all: readonly Application[]) =>
    all.toSorted((a, b) => Number(b.problem !== null) - Number(a.problem !== null)).map(applicationLine);
  const isCut = Math.max(count, vhosts.length, applications.length, relayed.length) > SHOWN_MAX;
  return [
    `${titles[phase]} ${source}`,
    ...summaryLines(status),
    ...shortSection('Virtual hosts:', vhosts.toSorted((a, b) => rankOf(a) - rankOf(b)).map(vhostLine)),
    ...aborted,
    ...shortSection('Queues:', lines, count),
    ...shortSection('Relayed by Warren:', linesOf(relayed)),
    ...shortSection('Still connected to the old broker:', linesOf(applications)),
    ...(isCut ? ['', 'For longer lists, add --formatter json.'] : []),
  ];
}

/** Gives no figures of an old broker that cannot be read, because a zero would suggest that it can be switched off. */
function summaryLines({ source_error, totals, vhosts, applications, relayed }: Status): readonly string[] {
  const served = vhosts.filter(({ phase }) => phase === 'serving').length;
  const first = `Warren serves ${served} of ${counted(vhosts.length, 'virtual host')}.`;
  if (source_error !== null)
    return [`${first} The messages and applications of the old broker are unknown.`, source_error];
  const { left, moved, unknown_queues: unknown } = totals;
  const problems = [...applications, ...relayed].filter(({ problem }) => problem !== null).length;
  const isUnsure = unknown > 0 || vhosts.some(({ error, held }) => error !== null || held === null);
  return [
    `${first} Messages: ${moved} moved, ${isUnsure ? 'at least ' : ''}${left} left${unknown > 0 ? `; ${counted(unknown, 'queue')} cannot be counted` : ''}.`,
    `Applications: ${applications.length} on the old broker, ${relayed.length} relayed${problems > 0 ? `; ${problems} may fail after the cutover` : ''}.`,
  ];
}

function vhostLine({ name, phase, pause_seconds: pause, held, error }: VhostStatus): string {
  const texts = {
    relaying: `relayed to the old broker; a cutover would pause publishers for about ${durationOf(pause ?? 0)}`,
    closing: 'closed for the cutover',
    serving: `served by Warren${held === 0 ? '' : `; publishers wait for the backlog of ${held ?? 'all'} queues`}`,
    returning: held === 0 ? 'relayed to the old broker again' : 'closed until its backlog has moved back',
  };
  return `'${name}': ${texts[phase]}${error === null ? '' : `; error: ${error}`}`;
}

function durationOf(seconds: number): string {
  return seconds < 120 ? `${seconds} s` : `${Math.round(seconds / 60)} min`;
}

function progressOf(queue: QueueStatus): string {
  const { progress, rate, seconds_left: seconds, direction, error } = queue;
  if (queue.is_unknown) return `unknown: ${error}`;
  const bar = '#'.repeat(Math.floor(progress * BAR_WIDTH)).padEnd(BAR_WIDTH, '.');
  const moving = [
    `[${bar}] ${String(Math.floor(progress * 100)).padStart(3)} %`,
    `${direction === 'to_source' ? queue.on_warren : queue.on_source} left`,
    `${rate}/s to ${direction === 'to_source' ? 'the old broker' : 'Warren'}`,
    ...(seconds ? [durationOf(seconds)] : []),
  ];
  const resting = [`${queue.on_source} messages and ${queue.consumers_on_source} consumers on the old broker`];
  return [...(direction === 'none' ? resting : moving), ...(error === null ? [] : [`error: ${error}`])].join('  ');
}
