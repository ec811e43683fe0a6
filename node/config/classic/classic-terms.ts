/** Reads the forms of values that the classic configuration uses. Each function returns null for another form. */
import type { ErlangTerm } from './erlang-terms.ts';

export function pairOf(term: ErlangTerm): { readonly name: string; readonly value: ErlangTerm } | null {
  if (term.type !== 'tuple' || term.items.length !== 2) return null;
  const [name, value] = term.items;
  return name!.type === 'atom' ? { name: name!.name, value: value! } : null;
}

export function scalarText(term: ErlangTerm): string | null {
  if (term.type === 'atom') return term.name;
  if (term.type === 'number') return String(term.value);
  if (term.type === 'string' || term.type === 'binary') return term.value;
  return null;
}

export function listenerText(term: ErlangTerm): string | null {
  if (term.type !== 'tuple') return scalarText(term);
  const parts = term.items.map(scalarText);
  if (parts.length !== 2 || parts[0] === null || parts[1] === null) return null;
  return parts[0]!.includes(':') ? `[${parts[0]}]:${parts[1]}` : `${parts[0]}:${parts[1]}`;
}
