/**
 * Topic exchange: binding keys are patterns of words separated by dots. `*` matches one word, and `#` any number of
 * words (behaviour 94). `topic-trie.ts` does the matching.
 */
import type { Binding } from './binding.ts';
import type { BindingTable, ExchangeType } from './exchange.ts';
import type { Matches } from './matches.ts';
import { TopicTrie } from './topic-trie.ts';

export class TopicTable implements BindingTable {
  readonly routesByTopics = true;
  private readonly trie: TopicTrie;

  constructor(seed: number) {
    this.trie = new TopicTrie(seed);
  }

  add(binding: Binding): void {
    this.trie.add(binding);
  }

  remove(binding: Binding): void {
    this.trie.remove(binding);
  }

  match(routingKey: string, matches: Matches): void {
    this.trie.match(routingKey, matches);
  }

  matchExtra(keys: readonly string[], matches: Matches): void {
    this.trie.matchExtra(keys, matches);
  }
}

export const topicType: ExchangeType = {
  name: 'topic',
  createTable: ({ seed }) => new TopicTable(seed),
};
