/** The exchange type x-jms-topic. test/differential compares random selectors with RabbitMQ's plugin. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { jmsTopicType } from '../../../node/plugins/jms-topic/exchange.ts';
import {
  compileSelector,
  PATTERN_STEPS_MAX,
  SELECTOR_CHARACTERS_MAX,
  SELECTOR_OPERATORS_MAX,
  SelectorFields,
} from '../../../node/plugins/jms-topic/selector.ts';
import type { FieldTable } from '../../../proto/amqp091/field-table.ts';
import { PluginWorld } from '../../broker/support/plugin-world.ts';

const HEADERS = {
  n: 3,
  half: 0.5,
  long: 2n ** 53n + 1n,
  s: 'grün',
  odd: 'a"\\\n%',
  yes: true,
  list: [1],
  many: 'a'.repeat(100_000),
  turns: 'aabb'.repeat(25_000),
};

/** In these tests, `$n` is short for the header n. */
const termOf = (short: string): string => `${short.replace(/\$(\w+)/g, `{'ident',<<"$1">>}`)}.`;
const argumentsOf = (short: string): FieldTable => [['rjms_erlang_selector', { t: 'S', v: termOf(short) }]];
const matches = (short: string): boolean => new SelectorFields(HEADERS).matches(compileSelector(termOf(short)));
const nested = (count: number, start: string, end: string): string => `${start.repeat(count)}$yes${end.repeat(count)}`;

async function jmsWorld(): Promise<PluginWorld> {
  const world = new PluginWorld();
  world.add(jmsTopicType);
  await world.exchange('x', 'x-jms-topic', [['rjms_version', { t: 'S', v: '3.4.0' }]]);
  return world;
}

test('a selector is true, false or unknown', () => {
  for (const [term, expected] of [
    ['$yes', true],
    ['$n', null],
    ["{'=',$yes,'false'}", false],
    ["{'=',$n,3.0}", true],
    ["{'<>',$absent,3}", null],
    ["{'=',$long,9007199254740993}", true],
    ["{'=',{'-',$long,$n},9007199254740989}", false],
    ["{'=',{'*',{'-',$n},$half},{'/',-3,2}}", true],
    ["{'<',$half,1.0E-4}", false],
    ["{'>',{'/',$n,0},1}", null],
    ["{'>',$s,1}", false],
    ["{'>',{'+',$s,1},1}", null],
    ["{'and',$absent,'false'}", false],
    ["{'and',$absent,'true'}", null],
    ['{ or, $absent, true }', true],
    ["{'between',$n,3,3}", true],
    ["{'not_between',$n,1,2}", true],
    ["{'between',$n,1,$absent}", null],
    [`{'in',$s,[<<"rot">>,<<"grün">>]}`, true],
    [`{'not_in',$absent,[<<"rot">>]}`, null],
    [`{'like',$s,<<"gr_n">>,'no_escape'}`, true],
    [`{'not_like',$s,<<"g.*">>,'no_escape'}`, true],
    [String.raw`{'like',$odd,<<"a\"\\%!%">>,<<"!">>}`, true],
    [`{'like',$n,<<"%">>,'no_escape'}`, null],
    [`{'like',$many,<<"%b">>,'no_escape'}`, false],
    [`{'like',$many,<<"%${'a'.repeat(50)}b">>,'no_escape'}`, false],
    [`${`{'or',{'like',$many,<<"%ab%">>,'no_escape'},`.repeat(100)}false${'}'.repeat(100)}`, false],
    [`${`{'or',{'like',$turns,<<"%aba%">>,'no_escape'},`.repeat(100)}false${'}'.repeat(100)}`, null],
    ["{'is_null',$list}", true],
    ["{'not_null',$absent}", false],
  ] as const) {
    assert.deepEqual([matches(term), matches(`{'not',${term}}`)], [expected === true, expected === false], term);
  }
});

test('the deepest selectors and a long list are evaluated', () => {
  assert.ok(matches(nested(SELECTOR_OPERATORS_MAX, "{'or',$absent,", '}')));
  assert.ok(matches(nested(SELECTOR_OPERATORS_MAX, "{'not_between',1,0,", '}')));
  assert.ok(matches(`{'in',$s,[${Array.from({ length: 10_000 }, (_, i) => `<<"${i}">>`)},<<"grün">>]}`));
});

test('100 selectors of 30 patterns all find their match in a long header, in a hundredth of the steps of a plain search', () => {
  const header = `${'order-'.repeat(5000)}order-29.`;
  const fields = new SelectorFields({ header });
  const patterns = Array.from({ length: 30 }, (_, i) => `{'like',$header,<<"%order-${i}.%">>,'no_escape'}`);
  const selector = compileSelector(termOf(patterns.reduce((left, right) => `{'or',${left},${right}}`)));
  for (let count = 0; count < 100; count++) {
    assert.ok(fields.matches(selector));
    assert.ok(PATTERN_STEPS_MAX - fields.stepsLeft < (patterns.length * header.length) / 100);
  }
});

test('behind a topic exchange, each message goes to the bindings whose selectors are true, whatever their keys', async () => {
  const world = await jmsWorld();
  await world.bind('amq.topic', 'x', 'prices.*');
  await world.bind('x', 'low', 'other', argumentsOf("{'<=',$n,2}"));
  const high = argumentsOf("{'>=',$n,2}");
  await world.bind('x', 'high', '', high);
  const sent = () => [1, 2, 3].map((v) => world.send('amq.topic', 'prices.a', { headers: [['n', { t: 'I', v }]] }));
  assert.equal(world.send('amq.topic', 'prices.a'), '');
  assert.deepEqual(sent(), ['low', 'low high', 'high']);
  await world.client.unbind({
    source: 'x',
    destinationKind: 'queue',
    destination: 'high',
    routingKey: '',
    arguments: high,
  });
  assert.deepEqual(sent(), ['low', 'low', '']);
});

test('a new selector replaces that of a binding with the same queue and key, while it exists', async () => {
  const world = await jmsWorld();
  const only = (n: number) => argumentsOf(`{'=',$n,${n}}`);
  for (const [n, key] of ['other', 'k', 'k'].entries()) await world.bind('x', 'q', key, only(n));
  const sent = () => [0, 1, 2].map((v) => world.send('x', '', { headers: [['n', { t: 'I', v }]] }));
  assert.deepEqual(sent(), ['q', '', 'q']);
  await world.client.unbind({
    source: 'x',
    destinationKind: 'queue',
    destination: 'q',
    routingKey: 'k',
    arguments: only(2),
  });
  assert.deepEqual(sent(), ['q', 'q', '']);
});

test('a binding without a valid selector is refused with the reason', async () => {
  const world = await jmsWorld();
  await assert.rejects(world.bind('x', 'q'), /invalid argument 'rjms_erlang_selector': expected a text/);
  for (const [term, message] of [
    ['n > 1', /token 1 is 'n', expected a value/],
    ["{'xor',true,true}", /unknown operator 'xor'/],
    ["{'and',true}", /token 5 is '}', expected ','/],
    ['true. true', /expected the end/],
    [`{'ident',<<"n}`, /expected a text/],
    [`{'=',1,${'9'.repeat(20)}}`, /expected a value/],
    [`{'like',$s,<<"a">>,<<"!!">>}`, /one character after ESCAPE/],
    [nested(SELECTOR_OPERATORS_MAX + 1, "{'not',", '}'), /too many operators, expected at most 1000/],
    [' '.repeat(SELECTOR_CHARACTERS_MAX), /131073 characters, expected at most 131072/],
  ] as const) {
    await assert.rejects(world.bind('x', 'q', '', argumentsOf(term)), { kind: 'precondition-failed', message });
  }
  assert.deepEqual(world.faults, []);
});
