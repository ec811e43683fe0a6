/** Fuzzes the selectors in the bindings of an `x-jms-topic` exchange. The input is a term without its final dot. */
import assert from 'node:assert/strict';
import { compileSelector, InvalidSelector, SelectorFields } from '../../../node/plugins/jms-topic/selector.ts';
import { REFUSED, refusedOr, type Target, words } from '../core/target.ts';

const SAMPLES = [
  {},
  { n: 3, s: 'grün' },
  { n: 2n ** 62n, s: true },
  { n: 0.5, s: [] },
  { n: 'a%', s: Buffer.of(255) },
].map((headers) => new SelectorFields(Object.assign(Object.create(null), headers)));

export const jmsSelectors: Target = {
  name: 'jms-selectors',
  claim: 'a selector is refused, or no message matches both the selector and its negation',
  casesInTests: 40_000,
  corpus: words(
    `{'and',{'>',{'+',{'ident',<<"n">>},1},{'/',2.5E3,{'-',0}}},{'not','false'}}`,
    `{'or',{'like',{'ident',<<"s">>},<<"gr_%">>,'no_escape'},{'not_like',{'ident',<<"n">>},<<"a!%">>,<<"!">>}}`,
    String.raw`{'not_in',{'ident',<<"s">>},[<<"a\"b">>,<<"\\">>]}`,
    `{between, {'*', {ident, <<"n">>}, -7}, -30, 9223372036854775807}`,
    `{'is_null',{'ident',<<"s">>}}`,
  ),
  dictionary: words(...`{ } [ ] , ' <<" ">> \\ % _ - . 0 9.0e999 ü true {'not', {'ident',<<"n">>}`.split(' ')),
  bytesMax: 1000,
  generate: null,
  growth: { factor: 0, constant: SAMPLES.length },
  check: (input) => {
    const selector = refusedOr(
      () => compileSelector(`${input}.`),
      (error) => error instanceof InvalidSelector,
    );
    if (selector === null) return REFUSED;
    const negation = compileSelector(`{'not',${input}}.`);
    const matching = SAMPLES.filter((fields) => fields.matches(selector));
    for (const fields of matching) assert.ok(!fields.matches(negation));
    return matching.length;
  },
};
