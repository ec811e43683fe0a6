/** The command line of `warren`. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Layer } from '../../node/config/setting.ts';
import { parseWarrenLine, usageText } from '../../node/host/main-options.ts';

test('flags become entries of the highest layer', () => {
  const line = parseWarrenLine([
    '--port',
    '5',
    '--ephemeral',
    '--set',
    'a.b=c',
    '--config',
    'f',
    '--ready-file',
    'r',
    '--data-dir=d',
  ]);
  assert.ok(line.type === 'run');
  assert.deepEqual([line.configFile, line.readyFile], ['f', 'r']);
  assert.deepEqual(
    line.entries.map(({ key, text, layer }) => [key, text, layer]),
    [
      ['a.b', 'c', Layer.set],
      ['listeners.tcp.default', '5', Layer.flag],
      ['warren.data_dir', 'd', Layer.flag],
      ['warren.ephemeral', 'true', Layer.flag],
    ],
  );
});

test('an invalid argument is named in the error', () => {
  const cases: readonly (readonly [words: readonly string[], text: RegExp])[] = [
    [['--nope'], /--nope/],
    [['word'], /word/],
    [['--set', 'x'], /^--set x: expected key=value$/],
    [['--port'], /--port/],
  ];
  for (const [words, text] of cases) {
    const line = parseWarrenLine(words);
    assert.ok(line.type === 'mistake', words.join(' '));
    assert.match(line.text, text);
  }
  assert.deepEqual(parseWarrenLine(['perf', '--help']), { type: 'perf', words: ['--help'] });
  assert.equal(parseWarrenLine(['--help']).type, 'help');
  assert.equal(parseWarrenLine(['--version']).type, 'version');
});

test('the error for an invalid --set omits the value, which may be a password', () => {
  const line = parseWarrenLine(['--set', '=hunter2']);
  assert.ok(line.type === 'mistake' && !line.text.includes('hunter2'));
});

test('help names every flag', () => {
  for (const flag of [
    '--port',
    '--data-dir',
    '--ephemeral',
    '--config',
    '--set',
    '--node-name',
    '--ready-file',
    '--cookie-file',
    '--accept-damage',
  ]) {
    assert.ok(usageText().includes(flag), flag);
  }
});
