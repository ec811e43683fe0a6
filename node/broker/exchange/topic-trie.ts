/**
 * The patterns of a topic exchange, stored as a trie of words.
 *
 *   a.*.c   root -a-> ( ) -*-> ( ) -c-> [bindings]
 *   a.#     root -a-> ( ) -#-> [bindings]
 *
 * Matching reads the key word by word and keeps the set of nodes that match so far. A `#` node stays in the set.
 * Entering a node also enters its `#` child, because `#` matches zero words. Each node enters the set at most once per
 * word, so the cost is at most words x nodes. With backtracking, one pattern with many `#` would take exponential time.
 *
 * Consecutive wildcards are normalised: `#.*.#.*` becomes `*.*.#`. Equivalent patterns therefore share their nodes.
 *
 * As in RabbitMQ, the empty key has no words, and `a..b` has an empty word in the middle. Adding or removing a binding
 * takes one step per word.
 *
 * If the topic of an MQTT publisher or a matching filter has a dot, `mqtt/filters.ts` chooses among the bindings.
 */

import { invariant } from '../../../proto/base/invariant.ts';
import { LazyMap } from '../../../proto/base/lazy-map.ts';
import type { Binding } from './binding.ts';
import { Bucket } from './binding.ts';
import type { Matches } from './matches.ts';
import { bindingsForTopic, filterOf, levelsOf } from './mqtt/filters.ts';
import { WordTable } from './word-table.ts';

/** Special values of `TrieNode.word`. All other values are ids from the `WordTable`. */
const STAR = -1;
const HASH = -2;
const ROOT = -3;
const DOT = 46;

class TrieNode {
  readonly parent: TrieNode | null;
  readonly word: number;
  children: LazyMap<number, TrieNode> | null = null;
  star: TrieNode | null = null;
  hash: TrieNode | null = null;
  bucket: Bucket | null = null;
  /** Number of its bindings whose MQTT filter has a dot. */
  dottedCount = 0;
  /** The number of the last matching step that visited this node. */
  step = 0;

  constructor(parent: TrieNode | null, word: number) {
    this.parent = parent;
    this.word = word;
  }

  get isLeaf(): boolean {
    return this.children === null && this.star === null && this.hash === null && this.bucket === null;
  }
}

export class TopicTrie {
  private readonly words: WordTable;
  private readonly root = new TrieNode(null, ROOT);
  private nodes = 1;
  private active: TrieNode[] = [];
  private entered: TrieNode[] = [];
  private step = 0;

  constructor(seed: number) {
    this.words = new WordTable(seed);
  }

  /** Number of distinct words in the patterns, without wildcards. */
  get wordCount(): number {
    return this.words.size;
  }

  /** Number of nodes, which bounds the work for each word of a key. */
  get nodeCount(): number {
    return this.nodes;
  }

  add(binding: Binding): void {
    let node = this.root;
    for (const word of wordsOf(binding.definition.routingKey)) node = this.childOrNew(node, word);
    node.bucket ??= new Bucket();
    node.bucket.add(binding);
    if (hasDottedFilter(binding)) node.dottedCount++;
  }

  remove(binding: Binding): void {
    let node = this.root;
    for (const word of wordsOf(binding.definition.routingKey)) {
      const child = this.child(node, word);
      invariant(child !== null, 'a binding is removed from the trie that holds it');
      node = child;
    }
    invariant(node.bucket !== null, 'a binding is removed from the trie that holds it');
    node.bucket.remove(binding);
    if (hasDottedFilter(binding)) node.dottedCount--;
    if (node.bucket.size === 0) node.bucket = null;
    this.prune(node);
  }

  match(routingKey: string, matches: Matches): void {
    this.restart();
    if (routingKey.length > 0) {
      let start = 0;
      for (let i = 0; i <= routingKey.length && this.active.length > 0; i++) {
        if (i !== routingKey.length && routingKey.charCodeAt(i) !== DOT) continue;
        this.advance(this.words.find(routingKey, start, i));
        start = i + 1;
      }
    }
    const topic = matches.topic;
    if (topic !== null && (topic.includes('.') || this.hasDottedMatch())) {
      const byKey = this.activeBindings();
      this.walkLevels(levelsOf(routingKey, topic));
      for (const binding of bindingsForTopic(topic, byKey, this.activeBindings())) matches.take(binding);
      return;
    }
    for (let i = 0; i < this.active.length; i++) {
      const bucket = this.active[i]!.bucket;
      if (bucket !== null) matches.takeAll(bucket);
    }
  }

  private restart(): void {
    this.active.length = 0;
    enter(this.root, ++this.step, this.active);
  }

  private hasDottedMatch(): boolean {
    for (let i = 0; i < this.active.length; i++) if (this.active[i]!.dottedCount > 0) return true;
    return false;
  }

  private activeBindings(): Binding[] {
    return this.active.flatMap((node) => node.bucket?.bindings ?? []);
  }

  /** Matches a key in which `*` can also stand for all words of a level. */
  private walkLevels(levels: readonly (readonly string[])[]): void {
    this.restart();
    for (const words of levels) {
      const stars = this.active.map((node) => node.star);
      for (const word of words) this.advance(this.words.find(word, 0, word.length));
      for (const star of stars) if (star !== null) enter(star, this.step, this.active);
    }
  }

  /** Consumes one word of the key. `word` is its id, or -1 if no pattern contains it: then only wildcards match. */
  private advance(word: number): void {
    const from = this.active;
    const to = this.entered;
    const step = ++this.step;
    to.length = 0;
    for (let i = 0; i < from.length; i++) {
      const node = from[i]!;
      if (node.word === HASH) enter(node, step, to);
      if (node.star !== null) enter(node.star, step, to);
      if (word < 0 || node.children === null) continue;
      const child = node.children.get(word);
      if (child !== undefined) enter(child, step, to);
    }
    this.active = to;
    this.entered = from;
  }

  private child(node: TrieNode, word: string): TrieNode | null {
    if (word === '*') return node.star;
    if (word === '#') return node.hash;
    return node.children?.get(this.words.find(word, 0, word.length)) ?? null;
  }

  private childOrNew(node: TrieNode, word: string): TrieNode {
    const present = this.child(node, word);
    if (present !== null) return present;
    this.nodes++;
    if (word === '*') return (node.star = new TrieNode(node, STAR));
    if (word === '#') return (node.hash = new TrieNode(node, HASH));
    const child = new TrieNode(node, this.words.acquire(word));
    node.children ??= new LazyMap();
    node.children.set(child.word, child);
    return child;
  }

  /** Removes `node` and its ancestors as long as they have no children and no bindings. */
  private prune(node: TrieNode): void {
    while (node.parent !== null && node.isLeaf) {
      const parent = node.parent;
      this.nodes--;
      if (node.word === STAR) parent.star = null;
      else if (node.word === HASH) parent.hash = null;
      else {
        parent.children!.delete(node.word);
        if (parent.children!.size === 0) parent.children = null;
        this.words.release(node.word);
      }
      node = parent;
    }
  }
}

function hasDottedFilter({ definition }: Binding): boolean {
  return filterOf(definition)?.includes('.') === true;
}

function enter(node: TrieNode, step: number, into: TrieNode[]): void {
  let next: TrieNode | null = node;
  while (next !== null && next.step !== step) {
    next.step = step;
    into.push(next);
    next = next.hash;
  }
}

/** Splits a pattern into words. Consecutive wildcards become all their `*`, followed by at most one `#`. */
function wordsOf(pattern: string): readonly string[] {
  if (pattern === '') return [];
  const words = pattern.split('.');
  if (!pattern.includes('#')) return words;
  const canonical: string[] = [];
  let hasHash = false;
  for (const word of words) {
    if (word === '#') {
      hasHash = true;
      continue;
    }
    if (word !== '*' && hasHash) {
      canonical.push('#');
      hasHash = false;
    }
    canonical.push(word);
  }
  if (hasHash) canonical.push('#');
  return canonical;
}
