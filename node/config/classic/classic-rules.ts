/**
 * Building blocks for translating classic settings into keys of rabbitmq.conf.
 *
 * The names are nested lists of `{name, value}`, so a translation is a tree of rules. A name or a form of value
 * without a rule is reported as having no effect.
 */
import { pairOf, scalarText } from './classic-terms.ts';
import type { ErlangTerm } from './erlang-terms.ts';

export interface ClassicOutput {
  add(key: string, text: string, term: ErlangTerm): void;
  /** @param path the classic name: `rabbit.ssl_options.verify_fun` */
  ignore(path: string, term: ErlangTerm): void;
  /** Reports a mistake, which prevents the start. */
  refuse(term: ErlangTerm, text: string): void;
}

export type Rule = (term: ErlangTerm, path: string, output: ClassicOutput) => void;
export type Rules = Readonly<Record<string, Rule>>;

export type KeyAndText = readonly [key: string, text: string];

/** The translation of the section of one Erlang application. */
export interface ClassicApplication {
  readonly rules?: Rules;
  /** For settings whose form differs between versions of RabbitMQ. An unusable value is only a warning. */
  readonly optionalRules?: Rules;
  /** Replaces the rules, and gets every item with the name of the application. */
  readonly itemRule?: Rule;
  /** Replaces the rules, and translates every `{key, value}`. */
  readonly entriesOf?: (setting: ErlangTerm) => readonly KeyAndText[];
}

export function value(key: string, format = scalarText): Rule {
  return (term, path, output) => {
    const text = format(term);
    if (text === null) output.ignore(path, term);
    else output.add(key, text, term);
  };
}

/** Returns rules for names that are the same in rabbitmq.conf, apart from `prefix`. */
export function values(prefix: string, ...names: readonly string[]): Rules {
  return Object.fromEntries(names.map((name) => [name, value(prefix + name)]));
}

export function each(ruleAt: (index: number) => Rule): Rule {
  return (term, path, output) => {
    if (term.type !== 'list') output.ignore(path, term);
    else for (const [index, item] of term.items.entries()) ruleAt(index)(item, path, output);
  };
}

export function list(key: string, format = scalarText): Rule {
  return each((index) => value(`${key}.${index + 1}`, format));
}

export function group(rules: Rules): Rule {
  return each(() => (term, path, output) => {
    const pair = pairOf(term);
    if (pair === null) output.ignore(path, term);
    else if (Object.hasOwn(rules, pair.name)) rules[pair.name]!(pair.value, `${path}.${pair.name}`, output);
    else output.ignore(`${path}.${pair.name}`, term);
  });
}

/** Returns the rule for a list of `{Name, Value}` whose names the user chooses. */
export function named(ruleOf: (name: string) => Rule): Rule {
  return each(() => (term, path, output) => {
    const [first, inner] = term.type === 'tuple' && term.items.length === 2 ? term.items : [];
    const name = first === undefined ? null : scalarText(first);
    if (name === null || inner === undefined) output.ignore(path, term);
    else ruleOf(name)(inner, `${path}.${name}`, output);
  });
}

/** Translates the items of an application that have a rule, and returns the other items. */
export function applyRules(
  rules: Rules,
  application: string,
  items: readonly ErlangTerm[],
  output: ClassicOutput,
): readonly ErlangTerm[] {
  const others: ErlangTerm[] = [];
  for (const item of items) {
    const pair = pairOf(item);
    if (pair === null || !Object.hasOwn(rules, pair.name)) others.push(item);
    else rules[pair.name]!(pair.value, `${application}.${pair.name}`, output);
  }
  return others;
}
