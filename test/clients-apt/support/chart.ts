/** Renders the chart in deploy/helm with helm. */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import type { StatefulSet } from 'kubernetes-types/apps/v1.js';
import { parseAllDocuments } from 'yaml';
import type { Resource } from '../../deploy/support/manifests.ts';
import { repositoryRoot } from '../../support/repository-root.ts';

export const chart = join(repositoryRoot, 'deploy/helm');

export function render(values: object, release = 'mq', folder = chart): readonly Resource[] {
  const options = { input: JSON.stringify(values), encoding: 'utf8', stdio: 'pipe' } as const;
  return resourcesIn(execFileSync('helm', ['template', release, folder, '--values', '-'], options));
}

export function resourcesIn(text: string): readonly Resource[] {
  return parseAllDocuments(text).map((document) => {
    assert.deepEqual(document.errors, []);
    return document.toJS();
  });
}

export function find<T>(resources: readonly Resource[], kind: string, name = 'mq'): T {
  const found = resources.find((resource) => resource.kind === kind && resource.metadata.name === name);
  assert.ok(found !== undefined, `no ${kind} ${name}`);
  return found as T;
}

/** Returns the pod template of the StatefulSet. */
export function podOf(resources: readonly Resource[], name = 'mq') {
  const { metadata, spec } = find<StatefulSet>(resources, 'StatefulSet', name).spec!.template;
  return { metadata: metadata!, spec: spec!, container: spec!.containers[0]! };
}
