/** Declares the settings of the log: console, files, rotation, formatters and categories. The keys are RabbitMQ's. */
import { rotationSchedule } from '../rotation-schedule.ts';
import { type Setting, scalar } from '../setting.ts';
import { boolean, byteSize, filledText, integer, oneOf, text, type ValueType } from '../values.ts';

export type LogLevel = 'debug' | 'info' | 'warn' | 'error' | 'silent';

/** RabbitMQ's names of severities. */
const levelByWord: Readonly<Record<string, LogLevel>> = {
  debug: 'debug',
  info: 'info',
  notice: 'info',
  warning: 'warn',
  error: 'error',
  critical: 'error',
  alert: 'error',
  emergency: 'error',
  none: 'silent',
};

export const severity: ValueType<LogLevel> = {
  expected: `one of ${Object.keys(levelByWord).join(', ')}`,
  parse: (word) => (Object.hasOwn(levelByWord, word) ? levelByWord[word]! : null),
};

const rotationKeys = {
  'rotation.date': rotationSchedule,
  'rotation.size': byteSize,
  'rotation.count': integer(0, Number.MAX_SAFE_INTEGER),
  'rotation.compress': boolean,
};

const formatterKeys = {
  time_format: oneOf('rfc3339_space', 'rfc3339_T', 'epoch_usecs', 'epoch_secs', 'lager_default'),
  level_format: oneOf('lc', 'uc', 'lc3', 'uc3', 'lc4', 'uc4'),
  single_line: boolean,
  'plaintext.format': filledText,
  'json.field_map': text,
  'json.verbosity_map': text,
};

type KeyTypes = Readonly<Record<string, ValueType<unknown>>>;
/** The values of the keys that are set. */
type ValuesOf<Types extends KeyTypes> = {
  readonly [Key in keyof Types]?: NonNullable<ReturnType<Types[Key]['parse']>>;
};

export type RotationSettings = ValuesOf<typeof rotationKeys>;
export type FormatterSettings = ValuesOf<typeof formatterKeys>;

export const logSettings = {
  logLevel: scalar<LogLevel, LogLevel>({
    key: 'log.default.level',
    aliases: ['log.level'],
    type: severity,
    default: 'info',
    doc: 'Lowest severity that is [logged](../operating/logging.md#levels), unless the output or the category has its own level.',
  }),
  hasConsoleLog: scalar({ key: 'log.console', type: boolean, default: true, doc: 'Writes the log to the console.' }),
  consoleLogLevel: outputLevel('console'),
  consoleLogStream: scalar<'stdout' | 'stderr', 'stderr'>({
    key: 'log.console.stdio',
    type: oneOf('stdout', 'stderr'),
    default: 'stderr',
    doc: 'Stream of the console log.',
  }),
  hasLogColors: scalar({
    key: 'log.console.use_colors',
    type: boolean,
    default: true,
    doc: 'Shows the levels in colour on a terminal.',
  }),
  consoleLogFormat: scalar({
    key: 'log.console.formatter',
    type: oneOf('plaintext', 'json'),
    default: null,
    defaultText: 'plaintext on a terminal, otherwise json',
    doc: 'Format of the console log.',
  }),
  consoleLogFormatter: keysOf(
    'log.console.formatter',
    formatterKeys,
    '[Layout](../operating/logging.md#formats) of the console log.',
  ),
  logFile: scalar({
    key: 'log.file',
    type: filledText,
    default: null,
    defaultText: 'NODE.log if log.dir is set, otherwise false',
    environment: 'RABBITMQ_LOGS',
    doc: '[Log file](../operating/logging.md#files), absolute or relative to `log.dir`. `false` means no file, and `-` means the console.',
  }),
  logDir: scalar({
    key: 'log.dir',
    type: filledText,
    default: null,
    defaultText: 'log in the data directory',
    environment: 'RABBITMQ_LOG_BASE',
    doc: 'Directory of the log files.',
  }),
  fileLogLevel: outputLevel('file'),
  fileLogFormat: scalar<'plaintext' | 'json', 'plaintext'>({
    key: 'log.file.formatter',
    type: oneOf('plaintext', 'json'),
    default: 'plaintext',
    doc: 'Format of the log files.',
  }),
  fileLogFormatter: keysOf(
    'log.file.formatter',
    formatterKeys,
    '[Layout](../operating/logging.md#formats) of the log files.',
  ),
  fileLogRotation: keysOf('log.file', rotationKeys, '[Rotation](../operating/logging.md#rotation) of the log files.'),
  defaultLogRotation: keysOf('log.default', rotationKeys, 'Defaults of `log.file.rotation.*`.'),
  connectionLog: category('connection'),
  channelLog: category('channel'),
  queueLog: category('queue'),
  mirroringLog: category('mirroring'),
  raLog: category('ra'),
};

function outputLevel(output: string): Setting<LogLevel | null> {
  const doc = `Lowest severity that is written to the ${output}.`;
  return scalar({ key: `log.${output}.level`, type: severity, default: null, defaultText: 'log.default.level', doc });
}

function category(name: string) {
  const doc = `Level and separate file of the [category](../operating/logging.md#categories) \`${name}\`.`;
  return keysOf(`log.${name}`, { level: severity, file: filledText, ...rotationKeys }, doc);
}

/** Declares optional keys with a common prefix as one setting. Each key has its own type. */
function keysOf<Types extends KeyTypes>(prefix: string, types: Types, doc: string): Setting<ValuesOf<Types>> {
  const parts = Object.entries(types).map(([name, type]) => ({
    name,
    setting: scalar({ key: `${prefix}.${name}`, type, default: null, doc }),
  }));
  return {
    ...scalar({ key: `${prefix}.*`, type: text, default: null, doc }),
    default: {},
    expected: `the keys ${Object.keys(types).join(', ')}`,
    matches: (key) => parts.some(({ setting }) => setting.matches(key)),
    resolve: (entries, problems) => {
      const values = parts.map(({ name, setting }) => {
        const own = entries.filter(({ key }) => setting.matches(key));
        return [name, setting.resolve(own, problems)];
      });
      return Object.fromEntries(values.filter(([, value]) => value !== null));
    },
  };
}
