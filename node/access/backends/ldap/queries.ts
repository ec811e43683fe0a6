/**
 * Compiles RabbitMQ's LDAP queries, which are Erlang terms, into functions. docs/operating/ldap.md lists their forms.
 *
 * A query that can't be answered rejects instead of returning false, so that `not` never turns a fault into a permission.
 */
import { compilePattern } from '../../../../proto/base/pattern.ts';
import { sourceOf } from '../../../config/classic/classic-auth.ts';
import type { ErlangTerm } from '../../../config/classic/erlang-terms.ts';
import { literal } from '../../topic-variables.ts';
import { fill, fillDn, type Variables } from './templates.ts';

/** Maximum number of groups that one `in_group_nested` visits. Each group costs a search. */
export const NESTED_GROUPS_MAX = 1000;

export type SearchScope = 'base' | 'one' | 'sub';

/** Searches the directory. A missing entry gives an empty result, and a fault rejects the promise. */
export interface Directory {
  /** Returns the DNs of the entries that have the value, or of all entries if `having` is null. */
  find(
    base: string,
    scope: SearchScope,
    having: { readonly attribute: string; readonly value: string } | null,
  ): Promise<readonly string[]>;
  valuesOf(dn: string, attribute: string): Promise<readonly string[]>;
}

export interface QueryContext {
  readonly directory: Directory;
  readonly variables: Variables;
  /** The DN below which nested groups are searched. */
  readonly groupBase: string;
}

export type Query = (question: QueryContext) => Promise<boolean>;
type TextQuery = (question: QueryContext) => Promise<readonly string[]>;
/** Undefined if the argument is missing. */
type Argument = ErlangTerm | undefined;

const compilers: ReadonlyMap<string, (...args: Argument[]) => Query> = new Map([
  ['constant', constant],
  ['exists', exists],
  ['in_group', inGroup],
  ['in_group_nested', inGroupNested],
  ['for', forCases],
  ['not', not],
  ['and', (list: Argument) => untilResult(list, false)],
  ['or', (list: Argument) => untilResult(list, true)],
  ['equals', equals],
  ['match', match],
]);

/** @throws Error that quotes the invalid part */
export function compileQuery(term: Argument): Query {
  const [name, ...args] = itemsOf(term, 'tuple');
  const compile = compilers.get(textOf(name));
  if (compile === undefined) throw expected(`one of ${[...compilers.keys()].join(', ')}`, name);
  if (args.length > compile.length) throw expected(`at most ${compile.length} arguments`, term);
  return compile(...args);
}

/** Compiles `[{Tag, Query}]`. @throws Error that quotes the invalid part */
export function compileTagQueries(list: Argument): readonly (readonly [tag: string, query: Query])[] {
  return itemsOf(list, 'list').map((item) => {
    const [tag, query] = itemsOf(item, 'tuple');
    return [textOf(tag), compileQuery(query)];
  });
}

function constant(term: Argument): Query {
  const value = textOf(term);
  if (value !== 'true' && value !== 'false') throw expected('true or false', term);
  return async () => value === 'true';
}

function exists(dn: Argument): Query {
  const pattern = textOf(dn);
  return async ({ directory, variables }) =>
    (await directory.find(fillDn(pattern, variables), 'base', null)).length > 0;
}

function inGroup(dn: Argument, memberAttribute: Argument): Query {
  const [pattern, attribute] = [textOf(dn), textOf(memberAttribute, 'member')];
  return async ({ directory, variables }) => {
    const having = { attribute, value: variables['user_dn'] ?? '' };
    return (await directory.find(fillDn(pattern, variables), 'base', having)).length > 0;
  };
}

function inGroupNested(dn: Argument, memberAttribute: Argument, depth: Argument): Query {
  const [pattern, attribute, depthName] = [textOf(dn), textOf(memberAttribute, 'member'), textOf(depth, 'subtree')];
  if (!/^(subtree|(single|one)_?level)$/.test(depthName)) throw expected('subtree or single_level', depth);
  const scope = depthName === 'subtree' ? 'sub' : 'one';
  return async ({ directory, variables, groupBase }) => {
    // Look up the server's own spelling of the DN, so that it can be compared with the results of searches.
    const [wanted] = await directory.find(fillDn(pattern, variables), 'base', null);
    if (wanted === undefined) return false;
    const members = new Set([variables['user_dn'] ?? '']);
    // The loop also visits the groups that it adds, each one once.
    for (const value of members) {
      const groups = await directory.find(groupBase, scope, { attribute, value });
      if (groups.includes(wanted)) return true;
      for (const group of groups) members.add(group);
      if (members.size > NESTED_GROUPS_MAX) throw new Error(`the user is in ${NESTED_GROUPS_MAX} or more groups`);
    }
    return false;
  };
}

function forCases(list: Argument): Query {
  const cases = itemsOf(list, 'list').map((item) => {
    const [name, value, query] = itemsOf(item, 'tuple');
    return { name: textOf(name), value: textOf(value), query: compileQuery(query) };
  });
  return async (question) =>
    cases.find(({ name, value }) => question.variables[name] === value)?.query(question) ?? false;
}

function not(term: Argument): Query {
  const query = compileQuery(term);
  return async (question) => !(await query(question));
}

/** Evaluates queries in order until one gives `result`. */
function untilResult(list: Argument, result: boolean): Query {
  const queries = itemsOf(list, 'list').map(compileQuery);
  return async (question) => {
    for (const query of queries) if ((await query(question)) === result) return result;
    return !result;
  };
}

function equals(first: Argument, second: Argument): Query {
  const [left, right] = [compileText(first), compileText(second)];
  return async (question) => {
    const values = new Set(await left(question));
    return (await right(question)).some((value) => values.has(value));
  };
}

function match(subject: Argument, expression: Argument): Query {
  const [subjects, expressions] = [compileText(subject), compileText(expression, literal)];
  return async (question) => {
    const texts = await subjects(question);
    return (await expressions(question)).some((source) => matchesAny(source, texts));
  };
}

function matchesAny(source: string, texts: readonly string[]): boolean {
  const pattern = compilePattern(source);
  if (pattern.type === 'error') throw new Error(`the pattern '${source}' is invalid: ${pattern.message}`);
  return texts.some((text) => {
    const outcome = pattern.test(text);
    if (outcome === 'too-complex') throw new Error(`the pattern '${source}' takes too many steps`);
    return outcome === 'match';
  });
}

/** Compiles `"text"`, `{string, "text"}` or `{attribute, Dn, Name}`. */
function compileText(term: Argument, encode?: (value: string) => string): TextQuery {
  const [kind, first, second] = term?.type === 'tuple' ? term.items : [undefined, term];
  const pattern = textOf(first);
  if (textOf(kind, 'string') === 'string') return async ({ variables }) => [fill(pattern, variables, encode)];
  if (textOf(kind) !== 'attribute') throw expected('string or attribute', kind);
  const attribute = textOf(second);
  return ({ directory, variables }) => directory.valuesOf(fillDn(pattern, variables), attribute);
}

function itemsOf(term: Argument, type: 'list' | 'tuple'): readonly ErlangTerm[] {
  if (term?.type !== type) throw expected(type === 'list' ? '[...]' : '{...}', term);
  return term.items;
}

function textOf(term: Argument, ifMissing?: string): string {
  if (term === undefined && ifMissing !== undefined) return ifMissing;
  if (term?.type === 'atom') return term.name;
  if (term?.type === 'string' || term?.type === 'binary') return term.value;
  throw expected('a word or a string', term);
}

function expected(what: string, found: Argument): Error {
  return new Error(`expected ${what}, found ${found === undefined ? 'nothing' : sourceOf(found)}`);
}
