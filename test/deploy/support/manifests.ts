/**
 * Reads the Kubernetes manifests in `deploy/kubernetes`: every resource that the kustomization contains.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { StatefulSet } from 'kubernetes-types/apps/v1.js';
import type { Container, ContainerPort, PodSpec } from 'kubernetes-types/core/v1.js';
import { parse, parseAllDocuments } from 'yaml';
import { repositoryRoot } from '../../support/repository-root.ts';

export const manifestFolder = join(repositoryRoot, 'deploy/kubernetes');

export interface Resource {
  readonly apiVersion: string;
  readonly kind: string;
  readonly metadata: { readonly name: string; readonly labels?: Readonly<Record<string, string>> };
}

/** Reads a YAML file without checking its fields. manifest-types.test.ts checks them. */
export function readYaml<T>(path: string): T {
  return parse(readFileSync(path, 'utf8'), { merge: true });
}

export function kustomizedFiles(): readonly string[] {
  return readYaml<{ resources: readonly string[] }>(join(manifestFolder, 'kustomization.yaml')).resources;
}

export function readResources(): readonly Resource[] {
  return kustomizedFiles().flatMap((name) =>
    parseAllDocuments(readFileSync(join(manifestFolder, name), 'utf8')).map((document): Resource => document.toJS()),
  );
}

/** Returns the resource of this kind and name. @throws Error if there is none */
export function resourceOf<T>(kind: string, name = 'warren'): T & Resource {
  const found = readResources().find((resource) => resource.kind === kind && resource.metadata.name === name);
  if (found === undefined) throw new Error(`no ${kind} ${name} in ${manifestFolder}`);
  return found as T & Resource; // manifest-types.test.ts checks the type
}

export interface Pod {
  readonly set: StatefulSet & Resource;
  readonly spec: PodSpec;
  readonly labels: Readonly<Record<string, string>>;
  readonly container: Container;
  readonly ports: readonly ContainerPort[];
}

/** Returns the pod template of the StatefulSet. */
export function readPod(): Pod {
  const set = resourceOf<StatefulSet>('StatefulSet');
  const { metadata, spec } = set.spec!.template;
  const [container, ...others] = spec!.containers;
  if (others.length > 0) throw new Error('a pod has one container');
  return { set, spec: spec!, labels: metadata!.labels!, container: container!, ports: container!.ports! };
}
