/**
 * Turns the references in the spec of a pod into what its container sees: environment variables, and the files of its
 * ConfigMap, Secret and projected volumes. Supports the kinds of references that our manifests and the chart use, and
 * fails at any other.
 *
 * Source: Kubernetes API reference, "Pod" and "Volume".
 */
import type { EnvVar, KeyToPath, Pod, Volume, VolumeProjection } from 'kubernetes-types/core/v1.js';

export type Data = Readonly<Record<string, string>>;
type Kind = 'ConfigMap' | 'Secret';

/** The parts of the Kubernetes cluster that a pod refers to. */
export interface Sources {
  /** The variables that every container gets. */
  readonly environment: Data;
  /** The token of the pod's service account. */
  readonly token: string;
  /** Returns null if the object does not exist. */
  dataOf(kind: Kind, name: string): Data | null;
}

/** A kubelet does not start a pod that needs a missing object or key, and tries again later. */
export class MissingInput extends Error {}

interface Reference {
  readonly name?: string | undefined;
  readonly optional?: boolean;
  readonly items?: readonly KeyToPath[];
}

export function environmentOf(pod: Pod, sources: Sources): Data {
  const { env = [], envFrom } = pod.spec!.containers[0]!;
  if (envFrom !== undefined) throw unknown({ envFrom });
  const variables = env.map((variable) => variableOf(variable, pod, sources));
  return Object.assign({}, sources.environment, ...variables);
}

/** Returns the contents of the files by their paths in the volume. */
export function filesOf(volume: Volume, pod: Pod, sources: Sources): Data {
  const { configMap, secret, projected, emptyDir } = volume;
  if (emptyDir !== undefined) return {};
  if (configMap !== undefined) return select('ConfigMap', configMap, sources);
  if (secret !== undefined) return select('Secret', { ...secret, name: secret.secretName }, sources);
  if (projected === undefined) throw unknown(volume);
  return Object.assign({}, ...projected.sources!.map((source) => project(source, pod, sources)));
}

function variableOf({ name, value = '', valueFrom }: EnvVar, pod: Pod, sources: Sources): Data {
  if (valueFrom === undefined) return { [name]: value };
  const { secretKeyRef, configMapKeyRef, fieldRef } = valueFrom;
  if (fieldRef !== undefined) return { [name]: fieldOf(pod, fieldRef.fieldPath) };
  const reference = secretKeyRef ?? configMapKeyRef;
  if (reference === undefined) throw unknown(valueFrom);
  const items = [{ key: reference.key, path: name }];
  return select(reference === secretKeyRef ? 'Secret' : 'ConfigMap', { ...reference, items }, sources);
}

function project(source: VolumeProjection, pod: Pod, sources: Sources): Data {
  const { configMap, secret, serviceAccountToken, downwardAPI } = source;
  if (configMap !== undefined) return select('ConfigMap', configMap, sources);
  if (secret !== undefined) return select('Secret', secret, sources);
  if (serviceAccountToken !== undefined) return { [serviceAccountToken.path]: sources.token };
  if (downwardAPI === undefined) throw unknown(source);
  return Object.fromEntries(downwardAPI.items!.map(({ path, fieldRef }) => [path, fieldOf(pod, fieldRef!.fieldPath)]));
}

function select(kind: Kind, { name, optional = false, items }: Reference, sources: Sources): Data {
  const data = sources.dataOf(kind, name!);
  if (data === null && !optional) throw new MissingInput(`there is no ${kind} ${name}`);
  if (items === undefined) return data ?? {};
  const selected: Record<string, string> = {};
  for (const { key, path } of items) {
    const value = data?.[key];
    if (value !== undefined) selected[path] = value;
    else if (!optional) throw new MissingInput(`the ${kind} ${name} has no key ${key}`);
  }
  return selected;
}

function fieldOf({ metadata }: Pod, path: string): string {
  const [, map, key] = /^metadata\.(labels|annotations)\['(.+)'\]$/.exec(path) ?? [];
  if (map === 'labels' || map === 'annotations') return metadata![map]?.[key!] ?? '';
  if (path === 'metadata.name') return metadata!.name!;
  if (path === 'metadata.namespace') return metadata!.namespace!;
  throw unknown(path);
}

function unknown(reference: unknown): Error {
  return new Error(`${JSON.stringify(reference)}: this kind of reference is not supported here`);
}
