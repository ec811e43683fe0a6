/** Assigns log lines to RabbitMQ's categories. The category selects a level and a file, and is not part of the line. */
import type { LogFields } from '../plugin-api/log.ts';

export const LOG_CATEGORIES = ['connection', 'channel', 'queue', 'mirroring', 'ra'] as const;
export type LogCategory = (typeof LOG_CATEGORIES)[number];

const CATEGORY = Symbol('category');
type CategorizedFields = LogFields & { readonly [CATEGORY]?: LogCategory };

/** Returns the fields for a line of this category. */
export function inCategory(category: LogCategory, fields: LogFields = {}): CategorizedFields {
  return { ...fields, [CATEGORY]: category };
}

export function categoryOf(fields: CategorizedFields | undefined): LogCategory | null {
  return fields?.[CATEGORY] ?? null;
}
