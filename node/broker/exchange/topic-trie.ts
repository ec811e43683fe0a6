/**
 * The patterns of a topic exchange, stored as a trie of words.
 *
 *   a.*.c   root -a-> ( ) -*-> ( ) -c-> [bindings]
 *   a.#     root -a-> ( ) -#-> [bindings]
 *
 * `topic-walk.ts` finds the nodes that match a key. The steps of all its walks for one message are limited.
 *
 * Consecutive wildcards are normalised: `#.*.#.*` becomes `*.*.#`. Equivalent patterns therefore share their nodes.
 *
 * As in RabbitMQ, the empty key has no words, and `a..b` has an empty word in the middle. Adding or removing a binding
 * takes one step per word.
 *
 * If the topic of an MQTT publisher or a matching filter has a dot, `mqtt/filters.ts` chooses among the bindings.
 */

import { LazyMap } from '../../../proto/base/collections/lazy-map.ts';
import { invariant } from '../../../proto/base/invariant.ts';
import type { Binding } from './binding.ts';
import { Bucket } from './binding.ts';
import { type Matches, TOPIC_STEPS_MAX } from './matches.ts';
import { bindingsForTopic, filterOf, isForeignTopic, levelsOf } from './mqtt/filters.ts';
import { TopicWalk } from './topic-walk.ts';
import { WordTable } from './word-table.ts';

/** Special values of `TrieNode.word`. All other values are ids from the `WordTable`. */
const STAR = -1;
const HASH = -2;
const ROOT = -3;
/** After a key with so many steps, the further keys of the message are matched together. */
const COSTLY_KEY_STEPS = 1000;
const TOO_COSTLY = `cannot route message: matching its keys with topic patterns takes more than ${TOPIC_STEPS_MAX} steps`;

class TrieNode {
  readonly parent: TrieNode | null;
  readonly word: number;
  children: LazyMap<number, TrieNode> | null = null;
  star: TrieNode | null = null;
  hash: TrieNode | null = null;
  bucket: Bucket | null = null;
  /** Number of its bindings whose MQTT filter has a dot. */
  dottedCount = 0;

  constructor(parent: TrieNode | null, word: number) {
    this.parent = parent;
    this.word = word;
  }

  get isLeaf(): boolean {
    return this.children === null && this.star === null && this.hash === null && this.bucket === null;
  }
}

const walk = new TopicWalk<TrieNode>();

export class TopicTrie {
  private readonly words: WordTable;
  private readonly root = new TrieNode(null, ROOT);
  private nodes = 1;
  /** Of the last walk. */
  private stepsPerKey = 0;

  constructor(seed: number) {
    this.words = new WordTable(seed);
  }

  /** Number of distinct words in the patterns, without wildcards. */
  get wordCount(): number {
    return this.words.size;
  }

  /** Number of nodes, which bounds the work for a key. */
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
    const { found } = walk;
    const { topic, rights } = matches;
    walk.stepsLeft = matches.topicStepsLeft;
    walk.walkKey(this.root, this.words, routingKey);
    if (topic !== null && (topic.includes('.') || hasDottedMatch(found))) {
      const byKey = bindingsOf(found);
      walk.walkLevels(this.root, this.words, levelsOf(routingKey, topic));
      for (const binding of bindingsForTopic(topic, byKey, bindingsOf(found))) {
        if (!isForeignTopic(binding.definition, routingKey, topic, matches)) matches.take(binding);
      }
      found.length = 0;
    } else if (topic === null && rights !== null && hasAny(routingKey, rights.shorterNames)) {
      for (const binding of bindingsOf(found)) {
        walk.stepsLeft--;
        const owner = rights.longerOwnerOf(binding.definition, routingKey);
        if (owner === null) matches.take(binding);
        else matches.onSeparated(binding, owner);
      }
      found.length = 0;
    }
    this.takeFound(matches, 1);
  }

  matchExtra(keys: readonly string[], matches: Matches): void {
    const needsEachKey = (matches.rights?.shorterNames.size ?? 0) > 0;
    for (let i = 0; i < keys.length && matches.topicStepsLeft >= 0;) {
      if (needsEachKey || this.stepsPerKey < COSTLY_KEY_STEPS) this.match(keys[i++]!, matches);
      else {
        walk.stepsLeft = matches.topicStepsLeft;
        const count = walk.walkKeys(this.root, this.words, keys, i);
        this.takeFound(matches, count);
        i += count;
      }
    }
  }

  private takeFound(matches: Matches, keyCount: number): void {
    const { found, stepsLeft } = walk;
    for (let i = 0; i < found.length; i++) {
      const bucket = found[i]!.bucket;
      if (bucket !== null) matches.takeAll(bucket);
    }
    found.length = 0; // the nodes would keep a deleted exchange in memory
    this.stepsPerKey = ((matches.topicStepsLeft - stepsLeft) / keyCount) | 0;
    matches.topicStepsLeft = stepsLeft;
    if (stepsLeft < 0) matches.refuse(TOO_COSTLY);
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

function hasAny(routingKey: string, names: ReadonlySet<string>): boolean {
  if (names.size === 0) return false;
  for (const name of names) if (routingKey.includes(name)) return true;
  return false;
}

function hasDottedFilter({ definition }: Binding): boolean {
  return filterOf(definition)?.includes('.') === true;
}

function hasDottedMatch(nodes: readonly TrieNode[]): boolean {
  for (let i = 0; i < nodes.length; i++) if (nodes[i]!.dottedCount > 0) return true;
  return false;
}

function bindingsOf(nodes: readonly TrieNode[]): Binding[] {
  return nodes.flatMap((node) => node.bucket?.bindings ?? []);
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
