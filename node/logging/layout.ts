/**
 * Formats log lines as `log.*.formatter.*` specifies. In: a JSON line without secrets. Out: the line to write.
 *
 * Source: the formatter settings of RabbitMQ 3.13.
 */
import type { FormatterSettings } from '../config/settings/log.ts';
import { plainText, printable } from './log.ts';

interface Line {
  readonly time: number;
  readonly level: keyof typeof LEVEL_NAMES;
  readonly msg: string;
  readonly [field: string]: unknown;
}

const LEVEL_NAMES = {
  debug: { full: 'debug', three: 'dbg', four: 'dbug' },
  info: { full: 'info', three: 'inf', four: 'info' },
  warn: { full: 'warning', three: 'wrn', four: 'warn' },
  error: { full: 'error', three: 'err', four: 'eror' },
};

export function layoutOf(format: 'plaintext' | 'json', settings: FormatterSettings): (json: string) => string {
  const layout = format === 'json' ? jsonLayout(settings) : plainLayout(settings);
  return (json) => `${layout(JSON.parse(json))}\n`;
}

function plainLayout(settings: FormatterSettings): (line: Line) => string {
  const template = settings['plaintext.format'] ?? '$time [$level] $msg';
  return ({ time, level, msg, ...fields }) => {
    const known = { time: timeOf(time, settings), level: levelOf(level, settings), msg: plainText(msg, fields) };
    const values = new Map(Object.entries({ pid: process.pid, ...fields, ...known }));
    const text = template.replace(/\$(\w+)/g, (_, name: string) => String(values.get(name) ?? ''));
    return printable(settings.single_line === true ? text.replaceAll('\n', ' ') : text);
  };
}

function jsonLayout(settings: FormatterSettings): (line: Line) => string {
  const names = mapOf(settings['json.field_map'] ?? 'time level msg');
  const verbosities = mapOf(settings['json.verbosity_map'] ?? '');
  return (line) => {
    const fields = new Map<string, unknown>(Object.entries(line));
    fields.set('time', timeOf(line.time, settings)).set('level', levelOf(line.level, settings));
    const verbosity = verbosities.get(LEVEL_NAMES[line.level].full) ?? verbosities.get('*');
    if (verbosity !== undefined) fields.set('verbosity', Number(verbosity));
    const order = new Set([...names.keys(), ...(names.get('*') === '-' ? [] : fields.keys())]);
    const kept = [...order].filter((name) => names.get(name) !== '-');
    return JSON.stringify(Object.fromEntries(kept.map((name) => [names.get(name) ?? name, fields.get(name)])));
  };
}

/** Parses `a:b c`, in which `c` means `c:c`. */
function mapOf(text: string): ReadonlyMap<string, string> {
  return new Map([...text.matchAll(/([^\s:]+)(?::(\S+))?/g)].map(([, key = '', value = key]) => [key, value]));
}

function timeOf(wallMs: number, { time_format: format = 'rfc3339_space' }: FormatterSettings): string | number {
  if (format === 'epoch_usecs') return wallMs * 1000;
  if (format === 'epoch_secs') return Math.floor(wallMs / 1000);
  const time = new Date(wallMs).toISOString().slice(0, -1);
  if (format === 'lager_default') return time.replace('T', ' ');
  return `${format === 'rfc3339_T' ? time : time.replace('T', ' ')}000+00:00`;
}

function levelOf(level: Line['level'], { level_format: format = 'lc' }: FormatterSettings): string {
  const { full, three, four } = LEVEL_NAMES[level];
  const name = format.endsWith('3') ? three : format.endsWith('4') ? four : full;
  return format.startsWith('uc') ? name.toUpperCase() : name;
}
