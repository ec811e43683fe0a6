// The command line of a benchmark, described once. In: a table with one entry for each option, made by the functions
// below. Out: checked and converted values. The text of --help is derived from the same table, and an invalid value ends
// the script with that text and exit code 64.
import { resolve } from 'node:path';
import { WarrenNode } from './broker-node.mjs';
import { exitWithUsage, readOptions } from './options.mjs';

/**
 * Returns the values by the names of their options. An option that is absent and has no default is undefined.
 *
 * An entry of `table` has `help`, the `placeholder` of its value (none for a flag), its default in `fallback`, and
 * `parse`, which returns null unless the value is what `expected` describes. Entries are parsed in their order.
 */
export function read(synopsis, table) {
  const entries = Object.entries(table);
  const heads = entries.map(([name, { placeholder = '' }]) => `--${name} ${placeholder}`);
  const width = Math.max(...heads.map(({ length }) => length));
  const lines = entries.map(([, { help, fallback }], index) => {
    return `  ${heads[index].padEnd(width)}  ${help}${typeof fallback === 'string' ? ` (${fallback})` : ''}`;
  });
  const usage = [synopsis, ...lines].join('\n');
  const types = entries.map(([name, { placeholder, multiple = false }]) => {
    return [name, { type: placeholder === undefined ? 'boolean' : 'string', multiple }];
  });
  const values = readOptions(usage, Object.fromEntries(types));
  for (const [name, { fallback, parse = (word) => word, expected }] of entries) {
    const word = values[name] ?? fallback;
    if (word !== undefined) values[name] = parse(word);
    if (values[name] === null) exitWithUsage(`--${name}: ${word}, expected ${expected}\n${usage}`);
  }
  return values;
}

export const flag = (help) => ({ help, fallback: false });
export const text = (placeholder, help, fallback) => ({ placeholder, help, fallback });
/** An option that can be repeated. Its value is a list. */
export const texts = (placeholder, help) => ({ placeholder, help, fallback: [], multiple: true });

export function whole(fallback, help, min = 1) {
  return numeric('N', fallback, help, `a whole number from ${min}`, (value) => Number.isInteger(value) && value >= min);
}

export function positive(placeholder, fallback, help) {
  return numeric(placeholder, fallback, help, 'a number above 0', (value) => value > 0);
}

export const rounds = (fallback, help = 'runs of each broker per scenario') => whole(fallback, help);
export const seconds = (fallback, help = 'measured seconds per run') => positive('S', fallback, help);

export function warmup(fallback, help = 'seconds of load before each measurement') {
  return numeric('S', fallback, help, 'a number from 0', (value) => value >= 0);
}

export function oneOf(keys, help, fallback) {
  const parse = (word) => keys.find((key) => key.toLowerCase() === word.trim().toLowerCase()) ?? null;
  return { placeholder: 'NAME', help, fallback, expected: `one of ${keys}`, parse };
}

/** A list of `keys`, separated by commas. */
export function someOf(keys, help = 'scenarios', fallback = keys.join()) {
  const parse = (words) => {
    const found = words.split(',').map(oneOf(keys).parse);
    return found.includes(null) ? null : found;
  };
  return { placeholder: 'LIST', help, fallback, expected: `some of ${keys}`, parse };
}

/** A regular expression. The value is the list of the scenarios whose titles match. */
export function matching(scenarios, help) {
  const parse = (pattern) => {
    try {
      const found = scenarios.filter(({ title }) => new RegExp(pattern).test(title));
      return found.length > 0 ? found : null;
    } catch {
      return null; // expected: not a regular expression
    }
  };
  return { placeholder: 'REGEX', help, fallback: '.', expected: 'a pattern that matches a scenario', parse };
}

/** The value has the names of the chosen brokers that are installed, in the order of `kinds`. */
export function brokers(kinds, fallback) {
  const list = someOf(Object.keys(kinds), 'brokers to measure, if they are installed', fallback);
  const isInstalled = (name) => {
    const reason = kinds[name].missing();
    if (reason !== null) console.error(`skipped: ${reason}`);
    return reason === null;
  };
  const parse = (words) => {
    const chosen = list.parse(words) ?? [];
    const names = Object.keys(kinds).filter((name) => chosen.includes(name) && isInstalled(name));
    return names.length > 0 ? names : null;
  };
  return { ...list, expected: `${list.expected}, and one of them installed`, parse };
}

/** Selects the Warren that the script starts. It must precede `brokers` in the table. */
export const checkout = {
  ...text('CHECKOUT', 'a built checkout to measure instead of this one'),
  parse: (folder) => (WarrenNode.checkout = resolve(folder)),
};

export const generator = oneOf(['amqpbench', 'perf'], 'amqpbench or perf; the first if there is a C compiler');

function numeric(placeholder, fallback, help, expected, isValid) {
  const parse = (word) => (isValid(Number(word)) ? Number(word) : null);
  return { placeholder, help, fallback: fallback?.toString(), expected, parse };
}
