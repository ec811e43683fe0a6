/** Declares settings of texts: a single one, or those of all keys with a common prefix as a map or as a list. */
import { family, type Setting, scalar } from './setting.ts';
import { text as anyText } from './values.ts';

/** Texts by the rest of their key. */
export type TextMap = ReadonlyMap<string, string>;

export function optionalText(key: string, doc: string): Setting<string | null> {
  return scalar({ key, type: anyText, default: null, doc });
}

export function textMap(prefix: string, doc: string): Setting<TextMap> {
  return family<TextMap>({
    key: `${prefix}.*`,
    prefix,
    suffixes: null,
    empty: new Map(),
    default: new Map(),
    defaultText: 'none',
    expected: 'a string',
    doc,
    add: (texts, suffix, text) => (suffix === '' && text === 'none' ? new Map() : new Map(texts).set(suffix, text)),
  });
}

/** Declares a list of texts. It is sorted by key: `servers.2` comes before `servers.10`. */
export function textList(prefix: string, doc: string): Setting<readonly string[]> {
  const map = textMap(prefix, doc);
  return {
    ...map,
    default: [],
    resolve: (entries, problems) => listOf(map.resolve(entries, problems)),
  };
}

export function listOf(texts: TextMap): readonly string[] {
  return [...texts].sort(([a], [b]) => Number(a) - Number(b) || (a < b ? -1 : 1)).map(([, text]) => text);
}

/** Returns the texts of the key `name` and of the keys below it, by the rest of their key. */
export function below(texts: TextMap, name: string): TextMap {
  const own = [...texts].filter(([key]) => key === name || key.startsWith(`${name}.`));
  return new Map(own.map(([key, text]) => [key.slice(name.length + 1), text]));
}

/** Groups keys of the form `NAME.FIELD` by name. */
export function groupsOf(texts: TextMap): ReadonlyMap<string, TextMap> {
  const groups = new Map<string, Map<string, string>>();
  for (const [key, text] of texts) {
    const [name = '', ...field] = key.split('.');
    groups.set(name, (groups.get(name) ?? new Map<string, string>()).set(field.join('.'), text));
  }
  return groups;
}
