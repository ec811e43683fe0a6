/**
 * The log of a node: JSON lines for machines, plain lines for a terminal.
 *
 * In: a text and fields, from the control plane only (nothing logs per
 * message). Out: lines on a stream. Passwords, secrets and message bodies
 * are hidden. A silent log does not load pino, so that an embedded broker
 * starts faster.
 */

import { type TextStream, writeText } from '../base/standard-output.ts';
import { hideCredentials, Secret } from '../config/secret.ts';
import type { LogLevel } from '../config/settings/log.ts';
import type { Log, LogFields } from '../plugin-api/log.ts';

export const silentLog: Log = {
  debug: () => {},
  info: () => {},
  warn: () => {},
  error: () => {},
};

export interface LogOptions {
  readonly level: LogLevel;
  /** Null: plaintext on a terminal, json elsewhere. A function converts each JSON line. */
  readonly format: 'plaintext' | 'json' | null | ((json: string) => string);
  /** False: no colours, even on a terminal. */
  readonly hasColors?: boolean;
  readonly stream: TextStream;
}

/**
 * Maximum amount of output that is buffered for a slow reader. Further lines are dropped, so that the node never waits
 * for its log.
 */
const UNREAD_BYTES_MAX = 1024 * 1024;

export async function createLog(options: LogOptions): Promise<Log> {
  if (options.level === 'silent') return silentLog;
  const { pino } = await import('./log-pino.ts');
  const convert = converterOf(options);
  const outlet = new LineOutlet(options.stream, (lines, error) =>
    log.warn('lines of this log were lost', { lines, error }),
  );
  const destination = { write: (line: string) => outlet.write(convert(line)) };
  const logger = pino(
    { level: options.level, base: null, formatters: { level: (label: string) => ({ level: label }) } },
    destination,
  );
  const writerOf = (level: keyof Log): Log[keyof Log] =>
    logger.isLevelEnabled(level)
      ? (text, fields) => logger[level](fields && redact(fields), hideCredentials(text))
      : silentLog[level];
  const log: Log = {
    debug: writerOf('debug'),
    info: writerOf('info'),
    warn: writerOf('warn'),
    error: writerOf('error'),
  };
  return log;
}

function converterOf({ format, stream, hasColors = true }: LogOptions): (json: string) => string {
  if (typeof format === 'function') return format;
  const isTerminal = stream.isTTY === true;
  const isPlain = format === null ? isTerminal : format === 'plaintext';
  return isPlain ? (json) => plainLine(json, isTerminal && hasColors) : (json) => json;
}

/** Counts the lines that could not be written, and reports their number after the next successful write. */
class LineOutlet {
  private readonly stream: TextStream;
  private readonly onLinesLost: (lines: number, error: Error | null) => void;
  private lostLines = 0;
  private lastError: Error | null = null;

  constructor(stream: TextStream, onLinesLost: (lines: number, error: Error | null) => void) {
    this.stream = stream;
    this.onLinesLost = onLinesLost;
  }

  write(line: string): void {
    if ((this.stream.writableLength ?? 0) > UNREAD_BYTES_MAX) this.lostLines++;
    else writeText(this.stream, line, this.onWritten);
  }

  private readonly onWritten = (error: Error | null): void => {
    if (error !== null) {
      this.lostLines++;
      this.lastError = error;
      return;
    }
    if (this.lostLines === 0) return;
    const { lostLines, lastError } = this;
    this.lostLines = 0;
    this.lastError = null;
    this.onLinesLost(lostLines, lastError);
  };
}

const hiddenNames = /pass|secret|cookie|token|body|payload|content|response/i;
const depthMax = 4;

/** Copies fields. Hides buffers, secrets, and fields whose name suggests a secret or a message body. */
export function redact(fields: LogFields): Record<string, unknown> {
  return redactObject(fields, 0);
}

function redactObject(fields: LogFields, depth: number): Record<string, unknown> {
  const result: Record<string, unknown> = {};
  for (const [name, value] of Object.entries(fields)) {
    const isSafeKind = typeof value === 'number' || typeof value === 'boolean';
    result[name] = hiddenNames.test(name) && !isSafeKind ? '[hidden]' : redactValue(value, depth);
  }
  return result;
}

function redactValue(value: unknown, depth: number): unknown {
  if (value instanceof Uint8Array) return `[${value.length} bytes]`;
  if (value instanceof Secret) return value.toJSON();
  if (typeof value === 'string') return hideCredentials(value);
  if (value instanceof Error) {
    const { name, message, stack } = value;
    return { name, message: hideCredentials(message), stack: stack === undefined ? stack : hideCredentials(stack) };
  }
  if (typeof value === 'bigint') return String(value);
  if (typeof value !== 'object' || value === null) return value;
  if (depth >= depthMax) return '[deep]';
  if (Array.isArray(value)) return value.map((item) => redactValue(item, depth + 1));
  return redactObject(Object.fromEntries(Object.entries(value)), depth + 1);
}

const colorByLevel: Readonly<Record<string, string>> = {
  debug: '\x1b[2m',
  warn: '\x1b[33m',
  error: '\x1b[31m',
};

/** Converts a JSON line to the form `14:02:11.123 warn  text  key=value`. */
export function plainLine(line: string, isColored: boolean): string {
  const { time, level, msg, ...fields } = JSON.parse(line) as Record<string, unknown>; // pino's own output
  const clock = new Date(typeof time === 'number' ? time : 0).toISOString().slice(0, 23).replace('T', ' ');
  const pairs = Object.entries(fields).map(([name, value]) => `${name}=${shown(value)}`);
  const color = isColored ? (colorByLevel[String(level)] ?? '') : '';
  const head = `${clock} ${color}${String(level).padEnd(5)}${color === '' ? '' : '\x1b[0m'}`;
  return `${head} ${printable([String(msg ?? ''), ...pairs].join('  '))}\n`;
}

/**
 * Indents continuation lines and escapes control characters. Names come from clients, and must not be able to forge a
 * log entry.
 */
export function printable(text: string): string {
  return text.replace(/\p{Cc}/gu, (control) =>
    control === '\n' ? '\n    ' : `\\x${control.charCodeAt(0).toString(16).padStart(2, '0')}`,
  );
}

/** Returns a text with its fields, without secrets: `text  key=value`. */
export function plainText(text: string, fields?: LogFields): string {
  if (fields === undefined) return hideCredentials(text);
  const pairs = Object.entries(redact(fields)).map(([name, value]) => `${name}=${shown(value)}`);
  return [hideCredentials(text), ...pairs].join('  ');
}

function shown(value: unknown): string {
  return typeof value === 'string' && !/[\s"=]/.test(value) ? value : JSON.stringify(value);
}
