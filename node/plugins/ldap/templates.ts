/**
 * Fills the variables, such as `${username}`, in the patterns of the LDAP settings. Clients choose most values, so each
 * one is escaped for the place where the result is used. Pure.
 */

export type Variables = Readonly<Record<string, string>>;

/** Returns `username`, and for a name of the form `DOMAIN\user` also `ad_domain` and `ad_user`. */
export function userVariables(username: string): Variables {
  const [domain = '', user, more] = username.split('\\');
  return user === undefined || more !== undefined ? { username } : { username, ad_domain: domain, ad_user: user };
}

/**
 * Replaces the variables in a pattern. Unknown variables are left unchanged. Values are not searched for further
 * variables.
 */
export function fill(pattern: string, variables: Variables, encode = (value: string, _name: string) => value): string {
  return pattern.replace(/\$\{([\w.]+)\}/g, (written, name: string) => {
    const value = variables[name];
    return typeof value === 'string' ? encode(value, name) : written;
  });
}

/**
 * Fills a pattern for a DN and escapes the values. If the pattern has no `=`, the values are not escaped, because it
 * stands for a whole DN or for a login name of Active Directory.
 */
export function fillDn(pattern: string, variables: Variables): string {
  if (!pattern.includes('=')) return fill(pattern, variables);
  return fill(pattern, variables, (value, name) => (name === 'user_dn' ? value : escapeDnValue(value)));
}

/** Escapes a value for use in a DN. Source: RFC 4514, section 2.4. */
function escapeDnValue(value: string): string {
  return value.replace(/["+,;<=>\\]|^[ #]| $/g, '\\$&').replaceAll('\0', '\\00');
}
