/** Types and helpers that all previews share. Sorts the affected objects and limits their number. */

import type { MetadataView } from '../../../cluster/metadata-client.ts';
import type { Slices } from '../../base/slices.ts';
import { count, names } from '../../base/words.ts';
import { hiddenMembers } from '../hidden-values.ts';
import type { ClusterSurvey } from '../objects/cluster-survey.ts';
import { compareTexts } from '../objects/order.ts';
import type { Effect, Preview, PreviewedObject, SettingChange } from './preview.ts';

const OBJECTS_MAX = 100;
export const NAMES_MAX = 10;
const WEIGHTS: Readonly<Record<Effect['severity'], number>> = { problem: 2, warning: 1, note: 0 };

export interface Comparison {
  readonly before: MetadataView;
  /** A copy of the metadata with the change applied. Queues and exchanges may be missing in it. */
  readonly after: MetadataView;
  readonly survey: ClusterSurvey;
  readonly slices: Slices;
}

export interface Outcome extends Partial<Pick<Preview, 'objects' | 'dropped_messages' | 'until'>> {
  readonly summary: string;
  /** Those that are false do not apply. */
  readonly effects: readonly (Effect | false)[];
}

export type Settings = Readonly<Record<string, unknown>>;

export const NO_CHANGE: Outcome = { summary: 'Changes nothing.', effects: [] };

export function effect(severity: Effect['severity'], code: string, sentence: string): Effect {
  return { severity, code, sentence };
}

const ofSeverity = (severity: Effect['severity']) => (code: string, sentence: string) =>
  effect(severity, code, sentence);
export const [problem, warning, note] = [ofSeverity('problem'), ofSeverity('warning'), ofSeverity('note')];

export function differences(before: Settings, after: Settings): SettingChange[] {
  const shown = (settings: Settings, key: string) =>
    settings[key] === undefined ? null : displayed(hiddenMembers({ [key]: settings[key] })[key]);
  return Object.keys({ ...before, ...after })
    .filter((setting) => displayed(before[setting]) !== displayed(after[setting]))
    .map((setting) => ({ setting, from: shown(before, setting), to: shown(after, setting) }));
}

export function withEffect(objects: readonly PreviewedObject[], code: string): readonly PreviewedObject[] {
  return objects.filter(({ effects }) => effects.some((one) => one.code === code));
}

/** Returns a text such as `2 queues and 1 exchange`. */
export function countedByKind(objects: readonly PreviewedObject[]): string {
  const counts = ['queue', 'exchange'].flatMap((kind) => {
    const { length } = objects.filter((object) => object.kind === kind);
    return length === 0 ? [] : [count(length, kind)];
  });
  return counts.join(' and ');
}

/** Returns a text such as `2 queues: 'a', 'b'`. */
export function named(items: readonly (string | { readonly name: string })[], noun: string, plural?: string): string {
  const all = items.map((item) => (typeof item === 'string' ? item : item.name));
  return `${count(all.length, noun, plural)}: ${names(all, NAMES_MAX)}`;
}

export function droppedFrom(objects: readonly PreviewedObject[]): number {
  return objects.reduce((sum, object) => sum + object.dropped_messages, 0);
}

export function expiringIn(objects: readonly PreviewedObject[]): number {
  return objects.reduce((sum, object) => sum + (object.expiring_messages ?? 0), 0);
}

export async function previewOf(
  { summary, effects, objects = [], ...loss }: Outcome,
  comparison: Pick<Comparison, 'slices' | 'survey'>,
): Promise<Preview> {
  const sorted = await comparison.slices.sorted(objects, mostAffectedFirst);
  const silent = [...comparison.survey.silentNodes];
  const gaps = silent.map((node) => note('silent-node', `Node ${node} did not answer and is not counted.`));
  return {
    summary,
    effects: [...effects, ...gaps]
      .filter((one) => one !== false)
      .sort((a, b) => WEIGHTS[b.severity] - WEIGHTS[a.severity]),
    objects: sorted.slice(0, OBJECTS_MAX),
    object_count: objects.length,
    dropped_messages: droppedFrom(objects),
    expiring_messages: expiringIn(objects),
    silent_nodes: silent,
    ...loss,
  };
}

function mostAffectedFirst(a: PreviewedObject, b: PreviewedObject): number {
  return (
    weightOf(b) - weightOf(a) ||
    b.dropped_messages - a.dropped_messages ||
    (b.expiring_messages ?? 0) - (a.expiring_messages ?? 0) ||
    b.changes.length - a.changes.length ||
    compareTexts(b.kind, a.kind) || // queues before exchanges
    compareTexts(a.name, b.name)
  );
}

function weightOf({ effects }: PreviewedObject): number {
  return effects.reduce((max, { severity }) => Math.max(max, WEIGHTS[severity]), 0);
}

function displayed(value: unknown): string | null {
  if (value === undefined || value === null) return null;
  return typeof value === 'string' && value !== '' ? value : JSON.stringify(value);
}

export function labelled(label: string, effects: Outcome['effects']): Effect[] {
  return effects.filter((one) => one !== false).map((one) => ({ ...one, sentence: `${label}: ${one.sentence}` }));
}
