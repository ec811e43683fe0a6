/**
 * Finds the pairs of users whose keys change their owner, because one name contains the other. The previous release
 * separates `ann` from `ann.lee` whatever the rule of `ann.lee` is. This one separates any two names, if both rules have
 * `{username}` (node/access/longer-names.ts). Pure.
 *
 * No keys are known here. A pair is left out if the characters beside `{username}` show that the rule cannot match inside the
 * longer name: `^{username}\.` does not fit `device-1` into `device-10`.
 */
import { rowKey } from '../../../../../cluster/metadata/definitions.ts';
import { quotedName } from '../../plan.ts';
import type { TopicPermission } from '../../refusals.ts';

const USERNAME = '{username}';
/** The literal character before and after the variable. It is empty for the start or the end of the key. */
const BEFORE = /(?:\^|\\([^\w])|(?<!\\)([\w/:-]))$/;
const AFTER = /^(?:\$|\\([^\w])(?![?*{])|([\w/:-])(?![?*{])|\(\\(\.)(?:\|\$\)|\.[*+]\)\?\$))/;

export function nestedNames(rows: readonly TopicPermission[]): Record<'separated' | 'joined', readonly string[]> {
  const pairs: Record<'separated' | 'joined', string[]> = { separated: [], joined: [] };
  for (const group of Map.groupBy(rows, ({ vhost, exchange }) => rowKey(vhost, exchange)).values()) {
    const withVariable = new Map(group.filter(hasVariable).map((row) => [row.user, row]));
    const lengths = new Set(withVariable.keys().map((name) => name.length));
    for (const longer of group) {
      for (const [at, name] of partsOf(longer.user, lengths)) {
        const shorter = withVariable.get(name);
        if (shorter === undefined) continue;
        const [before, after] = [longer.user[at - 1], longer.user[at + name.length]];
        const wasSeparated = before === undefined && after === '.';
        if (wasSeparated === hasVariable(longer)) continue;
        if (![shorter.read, shorter.write].some((rule) => mayStandBetween(rule, before, after))) continue;
        const exchange = quotedName({ vhost: longer.vhost, name: longer.exchange });
        pairs[wasSeparated ? 'joined' : 'separated'].push(`'${name}' and '${longer.user}' on exchange ${exchange}`);
      }
    }
  }
  return pairs;
}

function hasVariable({ read, write }: TopicPermission): boolean {
  return read.includes(USERNAME) || write.includes(USERNAME);
}

/** Returns the shorter parts of a name that have one of these lengths. */
function* partsOf(name: string, lengths: ReadonlySet<number>): Generator<readonly [at: number, part: string]> {
  for (const length of lengths) {
    for (let at = 0; length < name.length && at + length <= name.length; at++) yield [at, name.slice(at, at + length)];
  }
}

/** The characters are undefined at the ends of the longer name, where the key can continue in any way. */
function mayStandBetween(rule: string, before: string | undefined, after: string | undefined): boolean {
  const fits = (found: RegExpExecArray | null, character: string | undefined): boolean =>
    found === null || character === undefined || found.slice(1).join('') === character;
  const texts = rule.split(USERNAME);
  return texts.slice(1).some((text, i) => fits(BEFORE.exec(texts[i]!), before) && fits(AFTER.exec(text), after));
}
