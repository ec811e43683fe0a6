/** Formats a preview as lines for warrenctl. */
import type { Preview, PreviewedObject } from './preview.ts';

export function summaryLines({ summary, effects }: Preview): readonly string[] {
  return [summary, ...effects.map(({ severity, sentence }) => `${severity}: ${sentence}`)];
}

export function lineOf({ kind, name, vhost, changes, effects }: PreviewedObject): string {
  const values = changes.map(({ setting, from, to }) => `${setting} ${from ?? '(none)'} -> ${to ?? '(none)'}`);
  const sentences = [`${values.join(', ') || 'unchanged'}.`, ...effects.map(({ sentence }) => sentence)];
  return `${kind} "${name}"${vhost === undefined ? '' : ` in vhost "${vhost}"`}: ${sentences.join(' ')}`;
}

/** Returns the objects and then the effects, for a preview that is a part of a larger one. */
export function allLines(preview: Preview): readonly string[] {
  const more = preview.object_count - preview.objects.length;
  return [...preview.objects.map(lineOf), ...(more > 0 ? [`and ${more} more`] : []), ...summaryLines(preview)];
}
