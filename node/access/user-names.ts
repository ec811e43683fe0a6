/**
 * Compares user names. LDAP servers, and many servers behind the HTTP backend, accept several spellings of one name, and
 * the client chooses the spelling. Names of internal users and names in tokens are exact.
 */
import type { BindingDefinition } from '../../cluster/metadata/definitions.ts';
import type { MetadataView } from '../../cluster/metadata-client.ts';
import type { Rights } from './access.ts';
import { AskedRights } from './asked-rights.ts';

type Login = { readonly user: string; readonly rights: Rights };

/** Returns whether a login belongs to the user with this name. */
export function isLoginOf(name: string, { user, rights }: Login): boolean {
  return user === name || (rights instanceof AskedRights && normalisedName(user) === normalisedName(name));
}

/** Returns the binding as this login makes it. */
export function boundBy(login: Login, binding: Omit<BindingDefinition, 'user'>): BindingDefinition {
  const { isExternal: _, ...rest } = binding;
  return { ...rest, user: login.user, ...(login.rights.isExternal === true && { isExternal: true }) };
}

/** An internal user, and a token with the same name, can be two people. */
export function isBoundBy(login: Login, { user, isExternal = false }: BindingDefinition): boolean {
  return isLoginOf(user, login) && isExternal === (login.rights.isExternal === true);
}

/** Returns whether a stored name belongs to the user with this name. @param backend absent if it was not recorded */
export function isStoredNameOf(view: MetadataView, name: string, stored: string, backend = 'internal'): boolean {
  const isExact = backend === 'internal' && view.get('users', stored) !== null;
  return stored === name || (!isExact && normalisedName(stored) === normalisedName(name));
}

/** Returns the sessions of the web UI that were opened with any spelling of the name. */
export function sessionIdsOf(view: MetadataView, name: string): readonly string[] {
  const wanted = normalisedName(name);
  return [...view.rows('sessions')].filter(({ user }) => normalisedName(user) === wanted).map(({ id }) => id);
}

/** Removes differences of case, spacing and invisible characters, similar to RFC 4518. */
export function normalisedName(name: string): string {
  const words = name
    .normalize('NFKC')
    .toLowerCase()
    .split(/\p{White_Space}/u);
  return words
    .map((word) => word.replace(/[\p{C}\p{Default_Ignorable_Code_Point}]/gu, ''))
    .filter((word) => word !== '')
    .join(' ');
}
