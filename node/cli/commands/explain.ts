/**
 * `warrenctl explain`: says in sentences what is wrong with an object, why, and what to do.
 */

import { type Fields, messagesOf, textField, textsOf } from '../../admin/admin-codec.ts';
import { capital } from '../../base/words.ts';
import { type CommandContext, command } from '../command.ts';
import { tableCell } from '../formatters.ts';
import { type CliOptions, UsageMistake, VALUE_SEPARATOR } from '../options.ts';

interface Subject {
  /** Arguments after the kind. */
  readonly args: readonly string[];
  readonly ownOptions: readonly string[];
  readonly method: string;
  request(args: readonly string[], options: CliOptions): Fields;
}

const subjects: ReadonlyMap<string, Subject> = new Map<string, Subject>([
  ['cluster', named('ExplainCluster', [])],
  ['node', named('ExplainNode', ['node'])],
  ['exchange', named('ExplainExchange', ['exchange'])],
  ['queue', named('ExplainQueue', ['queue'], ['user'])],
  ['connection', named('ExplainConnection', ['name or pid'])],
  ['client', named('ExplainClient', ['MQTT client id'])],
  ['policy', named('ExplainPolicy', ['policy'])],
  [
    'route',
    {
      ...named('ExplainRoute', ['exchange', 'routing key'], ['user', 'queue', 'header']),
      request: ([exchange, routingKey], { vhost, own }) => ({
        vhost,
        exchange,
        routingKey,
        ...own,
        headers: headersJson(own['header']),
      }),
    },
  ],
]);

/** Fields that the message of the method lacks are not sent. */
function named(method: string, args: readonly string[], ownOptions: readonly string[] = []): Subject {
  return { method, args, ownOptions, request: ([name], { vhost, own }) => ({ vhost, name, ...own }) };
}

export const explainCommands = [
  command({
    name: 'explain',
    group: 'Monitoring, observability and health checks',
    usage:
      'cluster | node <node> | exchange <exchange> | queue <queue> [--user <user>] | connection <name or pid> | client <MQTT client id> | policy <policy> | route <exchange> <routing key> [--header <name=value> ...] [--queue <queue>] [--user <user>] [--vhost <vhost>]',
    summary: 'Says what is wrong with the cluster, one of its objects or a route, why, and what to do',
    args: [1, 3],
    check: ([kind, ...args], options) => {
      const subject = subjects.get(kind!);
      if (subject === undefined) {
        throw new UsageMistake(
          `explain ${kind}: expected cluster, node, exchange, queue, connection, client, policy or route`,
        );
      }
      if (args.length !== subject.args.length) {
        throw new UsageMistake(
          `explain ${kind}: expected ${subject.args.map((name) => `<${name}>`).join(' ') || 'no further argument'}`,
        );
      }
      const foreign = Object.keys(options.own).find((name) => !subject.ownOptions.includes(name));
      if (foreign !== undefined) throw new UsageMistake(`explain ${kind} has no option --${foreign}`);
      subject.request(args, options);
    },
    run: explain,
  }),
];

async function explain({ link, args, options, print, isJson }: CommandContext): Promise<void> {
  const [kind, ...words] = args;
  const { method, request } = subjects.get(kind!)!; // `check` has validated the kind
  const reply = await link.call(method, request(words, options));
  const findings = messagesOf(reply, 'findings');
  const summary = textField(reply, 'summary');
  if (isJson) {
    print(
      `${JSON.stringify({ subject: reply['subject'], ...(summary === '' ? {} : { summary }), findings }, null, 2)}\n`,
    );
    return;
  }
  print(summary === '' ? `${tableCell(capital(textField(reply, 'subject')))}:\n` : `${summary}\n`);
  for (const finding of findings) print(`\n${linesOf(finding).join('\n')}\n`);
}

function linesOf(finding: Fields): readonly string[] {
  const advice = textField(finding, 'advice');
  const lines = [
    `${textField(finding, 'severity').toUpperCase().padEnd(9)}${objectPrefix(finding)}${textField(finding, 'sentence')}`,
    ...textsOf(finding, 'evidence').map((fact) => `         - ${fact}`),
    ...(advice === '' ? [] : [`         What to do: ${advice}`]),
    ...messagesOf(finding, 'fixes')
      .filter((fix) => textField(fix, 'command') !== '')
      .map((fix) => `         ${textField(fix, 'label')}: ${textField(fix, 'command')}`),
  ];
  // Names come from clients and can contain control characters.
  return lines.map((line) => tableCell(line));
}

/** Returns the prefix that names the object to which a cluster finding refers. */
function objectPrefix({ object }: Fields): string {
  if (typeof object !== 'object' || object === null) return '';
  const { kind, vhost, name }: Fields = { ...object };
  return `${capital(String(kind))} '${name}'${vhost === '' ? '' : ` in vhost '${vhost}'`}: `;
}

/**
 * Returns the headers as a JSON object. Numbers, `true` and `false` are converted to their JSON types. A quoted value
 * stays a string.
 * @throws UsageMistake
 */
function headersJson(given: string | true | undefined): string {
  if (typeof given !== 'string') return '';
  const pairs = given.split(VALUE_SEPARATOR).map((pair) => {
    const at = pair.indexOf('=');
    if (at < 1) throw new UsageMistake(`--header ${pair}: expected NAME=VALUE`);
    return [pair.slice(0, at), headerValue(pair.slice(at + 1))] as const;
  });
  return JSON.stringify(Object.fromEntries(pairs));
}

function headerValue(text: string): string | number | boolean {
  if (text === 'true' || text === 'false') return text === 'true';
  if (/^-?\d{1,15}(\.\d+)?$/.test(text)) return Number(text);
  return /^".*"$/.test(text) ? text.slice(1, -1) : text;
}
