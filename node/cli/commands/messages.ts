/** The commands that show, copy, move and delete the waiting messages of a queue. */

import { setTimeout as pause } from 'node:timers/promises';
import { needsFeature } from '../../../cluster/metadata/features.ts';
import { type Fields, messagesOf, numberOf, textField, textsOf } from '../../admin/admin-codec.ts';
import { jobConditions, type TransferAction } from '../../admin/messages/message-operations.ts';
import { isActive } from '../../admin/messages/transfer-status.ts';
import { type CliCommand, type CommandContext, commandWith } from '../command.ts';
import { CommandFailure, ExitCode } from '../exit-code.ts';
import { tableCell } from '../formatters.ts';
import { type CliOptions, integerOf, UsageMistake, VALUE_SEPARATOR } from '../options.ts';
import { readRows } from './command-parts.ts';

const command = commandWith({ group: 'Messages' });
const POLL_MS = 250;
const SELECTION_USAGE =
  '[--ids <id,...>] [--exchange <exchange>] [--routing-key <key>] [--header <name[=value]> ...] [--group <key>] [--message-id <id>] [--correlation-id <id>] [--body <text>] [--count <count>]';
const TARGET_OPTIONS = ['toQueue', 'toExchange', 'toOrigin'];
const TARGET_USAGE = '(--to-queue <queue> | --to-exchange <exchange> [--to-routing-key <key>] | --to-origin)';
const MESSAGE_COLUMNS = [
  'id',
  'exchange',
  'routing_key',
  'redelivered',
  'properties',
  'payload_bytes',
  'payload_encoding',
  'payload',
  'delivery_count',
  'due_at',
  'blocked',
  'unacknowledged',
];
const COUNT_COLUMNS = ['matched', 'unroutable', 'published', 'removed'];
const TRANSFER_COLUMNS = ['id', 'node', 'user', 'queue', 'action', 'state', 'reason'];

export const messageCommands: readonly CliCommand[] = [
  command({
    name: 'peek_messages',
    usage: `[--vhost <vhost>] <queue> ${SELECTION_USAGE} [--offset <count>] [--truncate <bytes>] [--from <start>]`,
    summary: 'Shows ready, delayed and scheduled messages of a queue, or messages of a stream, without changing them',
    details:
      '\n--from <start>\n\tonly for a stream: first, last, an offset, an age such as 1h, or a time in ISO 8601 with a zone\n',
    args: 1,
    check: (args, options) => void peekRequest(args, options),
    run: peek,
  }),
  transferCommand('copy', 'Copies waiting messages to a queue or an exchange'),
  transferCommand('move', 'Moves waiting messages to a queue or an exchange, or returns dead letters'),
  transferCommand('delete', 'Deletes selected waiting messages of a queue'),
  command({
    name: 'list_transfers',
    usage: '[--vhost <vhost>]',
    summary: 'Lists running and recent copies, moves and deletions of messages',
    run: async (context) => printTransfers(context, TRANSFER_COLUMNS, await transfers(context)),
  }),
  command({
    name: 'cancel_transfer',
    usage: '[--vhost <vhost>] <id>',
    summary: 'Stops a copy, move or deletion of messages',
    args: 1,
    run: ({ link, args: [id], options: { vhost } }) => link.call('CancelTransfer', { vhost, id }),
  }),
];

function transferCommand(action: TransferAction, summary: string): CliCommand {
  const hasTarget = action !== 'delete';
  return command({
    name: `${action}_messages`,
    usage: `[--vhost <vhost>] <queue> ${hasTarget ? `${TARGET_USAGE} ` : ''}${SELECTION_USAGE} [--rate <per second>] [--until <mark>] [--request-id <id>] [--dry-run]`,
    summary,
    args: 1,
    check: (args, options) => void transferRequest(action, args, options),
    run: (context) => transfer(context, transferRequest(action, context.args, context.options)),
  });
}

/** A node that does not know a condition selects nothing, which would look like an answer. */
async function checkJobSearch(context: CommandContext): Promise<void> {
  if (jobConditionsOf(context.options).length === 0) return;
  const flags = await readRows(context, 'ListFeatureFlags', { columns: ['name'] });
  if (flags.some(({ name }) => name === 'job_search')) return;
  throw new CommandFailure(
    ExitCode.unavailable,
    `This node cannot search by group or id. That ${needsFeature('job_search')}`,
  );
}

async function peek(context: CommandContext): Promise<void> {
  const { link, args, options, table, print, isJson } = context;
  await checkJobSearch(context);
  const request = peekRequest(args, options);
  let count = 0;
  let cursor: string | null = null;
  do {
    const page = await link.call('PeekMessages', { ...request, cursor, count: request.count - count });
    if (cursor === null && !isJson) table.begin(MESSAGE_COLUMNS);
    for (const json of textsOf(page, 'messages')) {
      if (isJson) print(`${count === 0 ? '[' : ','}${json}\n`);
      else table.row(cellsOf(JSON.parse(json)));
      count++;
    }
    cursor = textField(page, 'next');
  } while (cursor !== '' && count < request.count);
  if (isJson) print(count === 0 ? '[]\n' : ']\n');
  else table.end();
}

function cellsOf(message: Fields): string[] {
  const dueAt = typeof message['due_at'] === 'number' ? new Date(message['due_at']).toISOString() : '';
  const values = MESSAGE_COLUMNS.map((name) => (name === 'due_at' ? dueAt : (message[name] ?? '')));
  return values.map((value) => (typeof value === 'string' ? value : JSON.stringify(value)));
}

async function transfer(context: CommandContext, request: Fields): Promise<void> {
  await checkJobSearch(context);
  let status = await context.link.call('StartTransfer', request);
  const id = textField(status, 'id');
  if (isActive(status)) {
    context.say(`Transfer ${id} is running. It continues if this command ends; cancel_transfer stops it.`);
  }
  while (isActive(status)) {
    await pause(POLL_MS);
    const current = (await transfers(context)).find((one) => one['id'] === id);
    status = current ?? { ...status, state: 'failed', reason: 'the node was restarted' };
  }
  printTransfers(context, ['state'], [status]);
  if (status['state'] === 'finished' && status['reason']) context.say(`Note: ${textField(status, 'reason')}.`);
  if (request['isDryRun'] === true && status['until']) {
    context.say(`To leave out messages that arrive from now on, add --until ${textField(status, 'until')}`);
  }
  const targets = messagesOf(status, 'targets');
  if (targets.length > 1) {
    for (const one of targets)
      context.say(`Queue '${tableCell(textField(one, 'queue'))}' got ${numberOf(one, 'published')}.`);
  }
  if (status['state'] === 'finished') return;
  throw new CommandFailure(ExitCode.temporary, textField(status, 'reason') || 'the transfer was cancelled');
}

async function transfers({ link, options: { vhost } }: CommandContext): Promise<readonly Fields[]> {
  return messagesOf(await link.call('ListTransfers', { vhost }), 'transfers');
}

function printTransfers({ table }: CommandContext, columns: readonly string[], list: readonly Fields[]): void {
  table.begin([...columns, ...COUNT_COLUMNS]);
  for (const one of list) {
    table.row([...columns.map((name) => textField(one, name)), ...COUNT_COLUMNS.map((name) => numberOf(one, name))]);
  }
  table.end();
}

function peekRequest([queue]: readonly string[], options: CliOptions): Fields & { readonly count: number } {
  return {
    vhost: options.vhost,
    queue,
    selection: selectionOf(options),
    count: integerOf(options, 'count', 1) ?? 10,
    from: options.own['from'],
    offset: integerOf(options, 'offset', 0) ?? 0,
    truncate: integerOf(options, 'truncate', 0) ?? 1000,
  };
}

function transferRequest(action: TransferAction, [queue]: readonly string[], options: CliOptions): Fields {
  const { toQueue, toExchange, toRoutingKey, toOrigin, until, requestId, dryRun } = options.own;
  const targetCount = TARGET_OPTIONS.filter((name) => name in options.own).length;
  if (action !== 'delete' && (targetCount !== 1 || (toRoutingKey !== undefined && toExchange === undefined))) {
    throw new UsageMistake(`expected one target: ${TARGET_USAGE}`);
  }
  if (until === '') throw new UsageMistake('--until: expected the value of a dry run');
  return {
    vhost: options.vhost,
    queue,
    action,
    selection: selectionOf(options),
    toQueue,
    toExchange,
    toRoutingKey,
    toOrigin,
    count: integerOf(options, 'count', 1) ?? 0,
    rate: integerOf(options, 'rate', 1) ?? 0,
    until,
    requestId,
    isDryRun: dryRun === true,
  };
}

function jobConditionsOf({ own: { group, messageId, correlationId } }: CliOptions) {
  return jobConditions((name) => ({ group, message_id: messageId, correlation_id: correlationId })[name]);
}

function selectionOf(options: CliOptions): Fields {
  const { ids, exchange, routingKey, header, body } = options.own;
  const headers = typeof header === 'string' ? header.split(VALUE_SEPARATOR) : [];
  headers.push(...jobConditionsOf(options).map((condition) => condition.join('=')));
  return { ids: typeof ids === 'string' ? ids.split(',') : [], exchange, routingKey, headers, body };
}
