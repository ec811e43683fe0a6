/** The options of warrenctl follow from the declarations of its commands. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { flagsIn, parseLine } from '../../node/cli/options.ts';
import { cliCommands } from '../../node/wiring/commands.ts';
import { run } from './support/run-line.ts';

test('a usage line says which options a command has, and which of them take a value', () => {
  for (const [usage, flags] of [
    ['[--vhost <vhost>] [--no-table-headers] [--wait | --no-wait] <queue>', ['--wait']],
    ['[--if-empty|-e] [--pid|-P <pid>]', ['--if-empty', '--pid <pid>']],
    ['[--tags "<tag1>,<tag2>"] [--format text|json]', ['--tags <tag1>', '--format <value>']],
    ['[--ids <id,...>] [--header <name=value> ...]', ['--ids <value>', '--header <name=value> ...']],
  ] as const) {
    assert.deepEqual(flagsIn(usage), flags, usage);
  }
});

test('own options may precede the command, have short forms, and can be repeated', () => {
  for (const [line, command, own] of [
    ['--priority 5 set_policy a b c', 'set_policy', { priority: '5' }],
    ['--amqp-url u --force migrate finish', 'migrate', { amqpUrl: 'u', force: true }],
    ['--offset 5 peek_messages q', 'peek_messages', { offset: '5' }], // other commands have it without a value
    ['-N 3 log_tail', 'log_tail', { number: '3' }],
    ['-e -u delete_queue q', 'delete_queue', { ifEmpty: true, ifUnused: true }],
    ['peek_messages q --header a --header b=1', 'peek_messages', { header: 'a\nb=1' }],
    ['help --list-commands', 'help', { listCommands: true }],
  ] as const) {
    const parsed = parseLine(line.split(' '), cliCommands);
    assert.deepEqual([parsed.command, parsed.options.own], [command, own], line);
  }
});

test('a second value of an option that takes one is refused, because it would replace a filter', () => {
  const parse = (line: string) => parseLine(line.split(' '), cliCommands).options;
  assert.throws(() => parse('delete_messages q --routing-key a --routing-key b'), /--routing-key takes only one value/);
  assert.deepEqual(parse('delete_messages q --routing-key a --routing-key a').own, { routingKey: 'a' });
  assert.equal(parse('-p a list_queues -p b').vhost, 'b'); // a wrapper script may set a common option
});

test('a command accepts the options that it declares beside its usage line, and no others', async () => {
  const errorOf = async (...words: string[]) => (await run(words)).err.split('\n')[0];
  assert.match(String(await errorOf('migrate', 'start', '--mqtt-url', 'u', '--stomp-url', 'u')), /migrate start/);
  assert.match(String(await errorOf('list_users', '--mqtt-url', 'u')), /Invalid options for this command/);
});
