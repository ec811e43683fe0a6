/**
 * Checks the manifests against the types of the Kubernetes API (kubernetes-types, generated from its OpenAPI
 * description). Each resource is written as a literal of its type, so that the compiler finds unknown fields,
 * missing fields and values of a wrong type. Further rules of Kubernetes, such as those for names and ranges,
 * are not checked.
 */
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { repositoryRoot } from '../support/repository-root.ts';
import { temporaryFolder } from '../support/temporary-folder.ts';
import { type Resource, readPod, readResources } from './support/manifests.ts';

/** Returns the errors of the compiler, one line each. */
function mistakesIn(resources: readonly Resource[]): readonly string[] {
  const folder = temporaryFolder('manifests');
  symlinkSync(join(repositoryRoot, 'node_modules'), join(folder, 'node_modules'));
  const lines = resources.map((resource, index) => {
    const [group] = resource.apiVersion === 'v1' ? ['core'] : resource.apiVersion.split(/[./]/);
    const type = `import('kubernetes-types/${group}/v1').${resource.kind}`;
    return `export const resource${index}: Required<Pick<${type}, 'apiVersion' | 'kind' | 'metadata'>> & ${type} = ${JSON.stringify(resource)};`;
  });
  writeFileSync(join(folder, 'resources.ts'), lines.join('\n'));
  const tsc = join(repositoryRoot, 'node_modules/typescript/bin/tsc');
  const flags = ['--noEmit', '--strict', '--module', 'esnext', '--moduleResolution', 'bundler', '--pretty', 'false'];
  const { stdout } = spawnSync(process.execPath, [tsc, ...flags, 'resources.ts'], { cwd: folder, encoding: 'utf8' });
  return stdout.split('\n').filter((line) => line.startsWith('resources.ts'));
}

test('every resource has only fields that Kubernetes knows, with values of the right types', () => {
  const resources = readResources();
  assert.ok(resources.length >= 8, `${resources.length} resources`);
  assert.deepEqual(mistakesIn(resources), []);
});

test('an unknown field, a wrong type and a missing field are detected', () => {
  const { set } = readPod();
  const changed = (change: (copy: ReturnType<typeof readPod>['set']) => void): Resource => {
    const copy = structuredClone(set);
    change(copy);
    return copy;
  };
  const mistakes = mistakesIn([
    changed(({ spec }) => Object.assign(spec!.template.spec!.containers[0]!, { comand: ['warren'] })),
    changed(({ spec }) => Object.assign(spec!, { replicas: '3' })),
    changed(({ spec }) => Reflect.deleteProperty(spec!, 'serviceName')),
  ]);
  assert.equal(mistakes.length, 3, mistakes.join('\n'));
  assert.match(mistakes[0]!, /^resources\.ts\(1,.*'"comand"' does not exist/);
  assert.match(mistakes[1]!, /^resources\.ts\(2,.*Type 'string' is not assignable to type 'number'/);
  assert.match(mistakes[2]!, /^resources\.ts\(3,.*'serviceName' is missing/);
});
