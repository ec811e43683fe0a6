/** The method of the admin service that adds a signing key, until the broker restarts. */
import type { OpenAccess } from '../../access/open-access.ts';
import { AdminRefusal } from '../../base/admin-refusal.ts';
import { Oauth2Backend } from './oauth2.ts';
import { attempt, parseKey } from './static-keys.ts';

/** Only checks the key if the backend is not configured. @throws AdminRefusal invalid */
export function addSigningKey({ backends }: OpenAccess, id: string, pemOrJson: string): void {
  const key = attempt(() => parseKey(pemOrJson.trim()));
  if (key === null) {
    throw new AdminRefusal('invalid', 'expected a public key or certificate in PEM format, or a JSON Web Key');
  }
  const backend = backends.get('oauth2');
  if (backend instanceof Oauth2Backend) backend.addSigningKey(id, key);
}
