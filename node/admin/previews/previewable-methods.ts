/**
 * The methods of the admin service that change policies, limits and permissions. Each has a second method with the
 * prefix `Preview`. A flag in the request would be unsafe: an older node would ignore it and make the change.
 */
import { type Fields, numberOf, textOf } from '../admin-codec.ts';
import type { AdminMethod } from '../admin-service.ts';
import type { NewPolicy } from '../operations.ts';
import type { PreviewableOperations } from './dry-run.ts';
import type { Preview, PreviewedObject } from './preview.ts';

type Change = (operations: PreviewableOperations, request: Fields) => Promise<void>;

const CHANGES: Readonly<Record<string, Change>> = {
  SetPolicy: ({ policies }, request) => policies.set(policyOf(request), false),
  SetOperatorPolicy: ({ policies }, request) => policies.set(policyOf(request), true),
  ClearPolicy: ({ policies }, request) => policies.clear(textOf(request, 'vhost'), textOf(request, 'name'), false),
  ClearOperatorPolicy: ({ policies }, request) =>
    policies.clear(textOf(request, 'vhost'), textOf(request, 'name'), true),
  SetPermissions: ({ users }, request) =>
    users.setPermissions(textOf(request, 'vhost'), textOf(request, 'user'), {
      configure: textOf(request, 'configure'),
      write: textOf(request, 'write'),
      read: textOf(request, 'read'),
    }),
  ClearPermissions: ({ users }, request) => users.clearPermissions(textOf(request, 'vhost'), textOf(request, 'user')),
  SetUserLimits: ({ users }, request) => users.setLimits(textOf(request, 'name'), textOf(request, 'limits')),
  ClearUserLimits: ({ users }, request) => users.clearLimits(textOf(request, 'name'), textOf(request, 'limit')),
  SetVhostLimits: ({ vhosts }, request) => vhosts.setLimits(textOf(request, 'name'), textOf(request, 'limits')),
  ClearVhostLimits: ({ vhosts }, request) => vhosts.clearLimits(textOf(request, 'name')),
};

export const previewableMethods: Readonly<Record<string, AdminMethod>> = Object.fromEntries(
  Object.entries(CHANGES).flatMap(([name, change]) => [
    [name, changeMethod(change)],
    [`Preview${name}`, previewMethod(change)],
  ]),
);

function changeMethod(change: Change): AdminMethod {
  return {
    kind: 'unary',
    isChange: true,
    handle: (operations, request) => change(operations, request).then(() => ({})),
  };
}

function previewMethod(change: Change): AdminMethod {
  return {
    kind: 'unary',
    isChange: false,
    handle: async ({ preview }, request) => replyOf(await preview((copy) => change(copy, request))),
  };
}

function policyOf(request: Fields): NewPolicy {
  return {
    vhost: textOf(request, 'vhost'),
    name: textOf(request, 'name'),
    pattern: textOf(request, 'pattern'),
    definition: textOf(request, 'definition'),
    priority: numberOf(request, 'priority'),
    applyTo: textOf(request, 'applyTo') || 'all',
  };
}

export function summaryLines({ summary, effects }: Preview): readonly string[] {
  return [summary, ...effects.map(({ severity, sentence }) => `${severity}: ${sentence}`)];
}

function replyOf(preview: Preview): Fields {
  return { changes: preview.objects.map(lineOf), effects: summaryLines(preview), changeCount: preview.object_count };
}

function lineOf({ kind, name, changes, effects }: PreviewedObject): string {
  const values = changes.map(({ setting, from, to }) => `${setting} ${from ?? '(none)'} -> ${to ?? '(none)'}`);
  const sentences = [`${values.join(', ') || 'unchanged'}.`, ...effects.map(({ sentence }) => sentence)];
  return `${kind} "${name}": ${sentences.join(' ')}`;
}
