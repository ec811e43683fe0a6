/**
 * Lets the definitions of queues share their equal parts. Each definition is parsed from its own text, but the queues of
 * a fleet of clients have the same arguments, and one of a few rosters. These parts are most of a definition's memory.
 *
 * Definitions are never changed, so sharing is invisible. Values are compared as JSON, in which they are also stored.
 */
import type { QueueDefinition } from './definitions.ts';

/** A full table is emptied. The definitions keep the parts that they share. */
export const SHARED_PARTS_MAX = 256;
/** Longer parts are not shared, so that the table stays small after their queues are deleted. */
export const SHARED_TEXT_MAX = 1024;

const SHARED_FIELDS = ['arguments', 'replication', 'leader'] as const;

export class SharedParts {
  private readonly byText = new Map<string, unknown>();

  /** Replaces parts of `queue` by equal ones. @param before the definition that it replaces */
  share(queue: QueueDefinition, before: QueueDefinition | null): void {
    for (const field of SHARED_FIELDS) {
      if (queue[field] !== before?.[field]) Reflect.set(queue, field, this.equalTo(queue[field]));
    }
  }

  private equalTo(part: unknown): unknown {
    const text = JSON.stringify(part);
    const known = this.byText.get(text);
    if (known !== undefined) return known;
    if (text.length > SHARED_TEXT_MAX) return part;
    if (this.byText.size === SHARED_PARTS_MAX) this.byText.clear();
    this.byText.set(text, part);
    return part;
  }
}
