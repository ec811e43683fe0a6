/**
 * Names the permission that the user lacks for an action. The node is asked once for each object on a page. Until it
 * answers, nothing is refused: the server checks each action anyway.
 */
import { computed, type Signal, signal } from '@preact/signals';
import { currentPath } from '../address.ts';
import { api, withQuery } from '../api/client.ts';
import { selectedVhost } from '../state/preferences.ts';
import { currentUser } from '../state/user.ts';

type Permission = 'configure' | 'write' | 'read';
type Kind = 'queue' | 'exchange';
type Granted = Readonly<Partial<Record<Permission, boolean>>>;

const answers = computed(() => ({
  of: [currentPath.value, currentUser.value],
  byCall: new Map<string, Signal<Granted>>(),
}));

function isRefused(permission: Permission, query: Readonly<Record<string, string>>): boolean {
  const call = withQuery('whoami/permissions', query);
  const { byCall } = answers.value;
  const granted = byCall.get(call) ?? signal<Granted>({});
  if (!byCall.has(call)) {
    byCall.set(call, granted);
    api.get<Granted>(call).then(
      (answer) => (granted.value = answer),
      () => byCall.delete(call), // the page itself reports a node that does not respond
    );
  }
  return granted.value[permission] === false;
}

/** Returns a sentence, or '' if the user has the permission. */
export function refusalOf(permission: Permission, vhost: string, kind: Kind, given: string): string {
  const name = given || 'amq.default';
  return isRefused(permission, { vhost, [kind]: name })
    ? `You need the ${permission} permission for ${kind} '${name}'.`
    : '';
}

/** For adding and removing a binding. */
export function bindingRefusal(vhost: string, source: string, kind: Kind, destination: string): string {
  return refusalOf('write', vhost, kind, destination) || refusalOf('read', vhost, 'exchange', source);
}

/** For declaring an object in the selected virtual host, before its name is known. */
export function declarationRefusal(): string {
  const vhost = selectedVhost.value;
  return isRefused('configure', vhost === '' ? {} : { vhost }) ? 'You need the configure permission.' : '';
}
