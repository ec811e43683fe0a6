/**
 * Finds the changes that an import would make. It applies the commands to a copy of the metadata with the code that
 * applies a real import, so it also finds the same errors, such as a missing user or an exceeded limit.
 */

import { isDeepStrictEqual } from 'node:util';
import { apply } from '../../../cluster/metadata/apply.ts';
import { type Change, rowKey, type TableName } from '../../../cluster/metadata/definitions.ts';
import { keyOfRow, TABLE_NAMES } from '../../../cluster/metadata/keys.ts';
import { MetadataState } from '../../../cluster/metadata/state.ts';
import type { MetadataView } from '../../../cluster/metadata-client.ts';
import type { Steps } from '../../base/slices.ts';
import type { Grantee } from '../previews/permission-preview.ts';
import type { DefinitionChange } from '../previews/preview.ts';
import { reasonOf, refuseIfAny } from './plan.ts';
import { type DefinitionItem, mistakeAt } from './reader.ts';

/** Names of fields in a definitions file, where they differ from those in the metadata. */
const FIELD_NAMES: Readonly<Record<string, string>> = {
  applyTo: 'apply-to',
  defaultQueueType: 'default_queue_type',
  hashingAlgorithm: 'hashing_algorithm',
  isProtected: 'protected_from_deletion',
  isTracing: 'tracing',
  maxChannels: 'max-channels',
  maxConnections: 'max-connections',
  maxQueues: 'max-queues',
  passwordHash: 'password_hash',
};

/** @throws AdminRefusal bad-definitions if the import would fail */
export function* previewChanges(
  view: MetadataView,
  items: readonly DefinitionItem[],
): Steps<{ readonly changes: readonly DefinitionChange[]; readonly after: MetadataView }> {
  const state = new MetadataState();
  for (const table of TABLE_NAMES) {
    for (const row of [...view.rows(table)]) {
      state.restore(table, keyOfRow(table, row), row);
      yield;
    }
  }
  const found: DefinitionChange[] = [];
  for (const [index, item] of items.entries()) {
    const { reply, changes } = apply(state, { type: 'batch', commands: [item.command] }, index + 1);
    if (reply.type !== 'ok') refuseIfAny([mistakeAt(item, reasonOf(reply))]);
    // The first change is the object itself. A new virtual host is followed by its predeclared exchanges.
    const [change] = changes;
    // A stored row can have fields that definitions lack, such as `ttlSinceMs`.
    const isSame = change === undefined || isDeepStrictEqual(change.before, { ...change.before, ...change.after });
    if (!isSame && item.isAuxiliary !== true) found.push(describe(change));
    yield;
  }
  return { changes: found, after: state };
}

/** Returns the users whose permissions or topic permissions an import changes, in the virtual hosts that exist. */
export function* changedGrantees(view: MetadataView, items: readonly DefinitionItem[]): Steps<readonly Grantee[]> {
  const found = new Map<string, Grantee>();
  for (const { command } of items) {
    yield;
    if (command.type !== 'put-permission' && command.type !== 'put-topic-permission') continue;
    const { permission } = command;
    const { user, vhost } = permission;
    const present =
      'exchange' in permission
        ? view.get('topicPermissions', rowKey(user, vhost, permission.exchange))
        : view.get('permissions', rowKey(user, vhost));
    const isSame = isDeepStrictEqual(present, { ...present, ...permission });
    if (!isSame && view.get('vhosts', vhost) !== null) found.set(rowKey(user, vhost), { user, vhost });
  }
  return [...found.values()];
}

export function changeLine({ action, kind, name, vhost, fields }: DefinitionChange): string {
  const place = vhost === null ? '' : ` in vhost ${JSON.stringify(vhost)}`;
  return `${action} ${kind} ${JSON.stringify(name)}${place}${fields.length === 0 ? '' : `: ${fields.join(', ')}`}`;
}

function describe({ table, before, after }: Change): DefinitionChange {
  const row = after!; // an import deletes nothing
  const changed =
    before === null
      ? []
      : Object.entries(row).filter(([name, value]) => !isDeepStrictEqual(Reflect.get(before, name), value));
  return {
    action: before === null ? 'create' : 'update',
    kind: kindOf(table),
    vhost: 'vhost' in row && row.vhost !== '' ? row.vhost : null,
    name: nameOf(row),
    fields: changed.map(([name]) => FIELD_NAMES[name] ?? name),
  };
}

function nameOf(row: NonNullable<Change['after']>): string {
  if ('source' in row) return `${row.source} -> ${row.destinationKind} ${row.destination} (${row.routingKey})`;
  if ('component' in row && row.component !== '') return `${row.component}/${row.name}`;
  if ('name' in row) return row.name;
  if ('clientId' in row) return row.clientId;
  if ('key' in row) return row.key;
  return 'exchange' in row ? `${row.user} on ${row.exchange}` : row.user;
}

/** Returns the name of a table in the singular: `operator_policy` for `operatorPolicies`. */
function kindOf(table: TableName): string {
  return table.replace(/[A-Z]/g, '_$&').toLowerCase().replace(/ies$/, 'y').replace(/s$/, '');
}
