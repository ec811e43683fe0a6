/**
 * Scripts for the exchange type `x-jms-topic`: random selectors as the JMS client writes them, and messages with random
 * headers. Operands have the types that their operators expect, and no divisor is 0, because RabbitMQ departs from JMS
 * in the other cases.
 */
import type { Arbitrary } from 'fast-check';
import * as fc from 'fast-check';
import { type TableInput, typed } from '../support/raw-client/table.ts';
import { FIRST, method } from './flows.ts';
import type { Script, Step } from './script.ts';

const TEXTS = ['', 'a', 'ab', 'a.b', 'a%', 'b_a', 'a"\\'];

const tuple = (names: string, ...operands: Arbitrary<string>[]): Arbitrary<string> =>
  fc.tuple(fc.constantFrom(...names.split(' ')), ...operands).map(([name, ...rest]) => `{'${name}',${rest.join()}}`);
const binary = (...texts: string[]) => fc.constantFrom(...texts).map((text) => `<<${JSON.stringify(text)}>>`);
const header = (...names: string[]) => tuple('ident', binary(...names));

function number(depth: number): Arbitrary<string> {
  const plain = fc.oneof(header('n', 'm'), fc.constantFrom('0', '1', '2', '2.0', '2.5', '1.0E10'));
  if (depth === 0) return plain;
  const inner = number(depth - 1);
  return fc.oneof(plain, tuple('+ - *', inner, inner), tuple('+ -', inner), tuple('/', inner, fc.constant('2')));
}

function condition(depth: number): Arbitrary<string> {
  const plain = fc.oneof(
    header('b'),
    tuple('= <> < <= > >=', number(2), number(1)),
    tuple('between not_between', number(1), number(0), number(0)),
    tuple('= <>', header('s', 'n'), binary(...TEXTS)),
    tuple('= <>', header('b'), fc.constantFrom("'true'", "'false'")),
    tuple('is_null not_null', header('s', 'n', 'b')),
    tuple(
      'in not_in',
      header('s'),
      fc.array(binary(...TEXTS), { maxLength: 3 }).map((list) => `[${list}]`),
    ),
    tuple(
      'like not_like',
      header('s'),
      binary(...TEXTS, '%', '_', '%b', 'a!%', '%!_%'),
      fc.constantFrom("'no_escape'", '<<"!">>'),
    ),
  );
  if (depth === 0) return plain;
  const inner = condition(depth - 1);
  return fc.oneof(plain, tuple('and or', inner, inner), tuple('not', inner));
}

const numberField = fc.constantFrom<TableInput>(
  0,
  -1,
  typed('b', 1),
  typed('s', 2),
  typed('l', 5),
  typed('f', 2.5),
  typed('d', 2),
);
const publish: Arbitrary<Step> = fc
  .record({ n: numberField, m: numberField, s: fc.constantFrom(...TEXTS), b: fc.boolean() }, { requiredKeys: [] })
  .map((headers) => {
    const target = { exchange: 'x1', routingKey: 'a', mandatory: true, immediate: false };
    return { kind: 'publish', at: FIRST, ...target, properties: { headers }, bodyBytes: 3, times: 1 };
  });
const publishes = fc.array(publish, { minLength: 6, maxLength: 6 });

export const selectors: Arbitrary<Script> = fc
  .tuple(fc.array(condition(2), { minLength: 4, maxLength: 4 }), publishes, publishes)
  .map(([terms, before, after]) => {
    const bindings = terms.map((term, i) => ({
      queue: `q${i + 1}`,
      exchange: 'x1',
      routingKey: 'b',
      arguments: { rjms_erlang_selector: `${term}.` },
    }));
    return [
      method(FIRST, 'exchange.declare', { exchange: 'x1', type: 'x-jms-topic' }),
      ...bindings.map(({ queue }) => method(FIRST, 'queue.declare', { queue })),
      ...bindings.map((binding) => method(FIRST, 'queue.bind', binding)),
      ...before,
      method(FIRST, 'queue.unbind', bindings[0]!),
      method(FIRST, 'queue.bind', { ...bindings[0]!, queue: 'q2' }),
      ...after,
    ];
  });
