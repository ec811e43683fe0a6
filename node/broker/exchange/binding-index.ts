/**
 * Lets the exchange type of a plugin find its bindings with the table of a direct or a topic exchange. The index routes
 * nothing: it returns the bindings, and the plugin decides which of them to take.
 */
import type * as api from '../../plugin-api/exchange.ts';
import { Binding } from './binding.ts';
import { DirectTable } from './direct.ts';
import type { BindingTable } from './exchange.ts';
import { Matches, TOPIC_STEPS_MAX, type TopicRights } from './matches.ts';
import { TopicTable } from './topic.ts';

/** A binding of the plugin, under the key that the plugin chose. */
class Entry extends Binding {
  readonly copy: api.Binding;

  constructor({ definition, source, destination }: Binding, copy: api.Binding, routingKey: string) {
    super({ ...definition, routingKey }, source, destination);
    this.copy = copy;
  }
}

class Finder extends Matches {
  copies: api.Binding[] = [];

  override take(binding: Binding): void {
    if (binding instanceof Entry) this.copies.push(binding.copy);
  }

  override refuse(reason: string): void {
    throw new Error(reason);
  }
}

/** The table of the plugin, as an index sees it. */
export interface IndexOwner {
  /** Returns the binding of which the plugin has a copy. */
  originalOf(copy: api.Binding): Binding;
  /** Those of the message that is being routed. */
  readonly rights: TopicRights | null;
}

export function createIndex(type: string, seed: number, owner: IndexOwner): api.BindingIndex {
  if (type !== 'direct' && type !== 'topic') throw new Error(`index type '${type}': expected direct or topic`);
  const table: BindingTable = type === 'direct' ? new DirectTable() : new TopicTable(seed);
  const entries = new Map<api.Binding, Entry>();
  const finder = new Finder();
  return {
    add(copy, key = copy.routingKey) {
      if (entries.has(copy)) throw new Error('a binding can be added to an index only once');
      const entry = new Entry(owner.originalOf(copy), copy, key);
      entries.set(copy, entry);
      table.add(entry);
    },
    remove(copy) {
      const entry = entries.get(copy);
      if (entry === undefined) return;
      entries.delete(copy);
      table.remove(entry);
    },
    find(routingKey) {
      finder.copies = [];
      finder.rights = owner.rights;
      finder.topicStepsLeft = TOPIC_STEPS_MAX;
      table.match(routingKey, finder);
      return finder.copies;
    },
  };
}
