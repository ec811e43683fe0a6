/**
 * Finds the nodes of a topic trie whose patterns match a key. It goes depth first, and visits each node at most once.
 *
 * A position is a number of words of the key that the path to a node has consumed. Before the first `#`, a node has one
 * position. After it, a node has a set of positions, with one bit for each. The mask of a word has its positions in the key:
 *
 *   key a.b.a     position  0 1 2 3
 *   mask of a               1 0 1 0
 *   #                       1 1 1 1   all positions from the first one
 *   #.a                     0 1 0 1   those in the mask, moved by one; the last position means a match
 *   #.a.*                   0 0 1 0   all, moved by one
 *
 * A large trie costs mostly the time to fetch its nodes from memory. So one walk can also take several keys, whose positions
 * follow each other in the sets.
 *
 * A walk runs to completion, so one instance serves all tries.
 */
import type { LazyMap } from '../../../proto/base/collections/lazy-map.ts';
import { WordTable } from './word-table.ts';

const DOT = 46;
/** A pattern has at most 255 bytes, and thus 256 words. Only keys in CC and BCC can be longer. */
const WORDS_MAX = 256;
/** One set for each node on a path. */
const SETS_MAX = WORDS_MAX + 1;
/** After the sets come two masks, with the first and the last position of each key, and then those of the words. */
const STARTS = SETS_MAX;
const ENDS = SETS_MAX + 1;
const MASKS = SETS_MAX + 2;
/** The visit of a node is a step, and one more for each 512 positions. */
const INTS_PER_STEP = 16;
/** A walk of several keys takes no further key after so many characters. */
const GROUP_CHARS = 4096;
/** Special values of `ids`: a word that no pattern contains, and the last position of a key. */
const UNKNOWN = -1;
const END = -2;

export interface WalkedNode<Node> {
  /** The id of its word. */
  readonly word: number;
  readonly children: LazyMap<number, Node> | null;
  readonly star: Node | null;
  readonly hash: Node | null;
  readonly bucket: object | null;
}

export class TopicWalk<Node extends WalkedNode<Node>> {
  /** The result of the last walk. It is incomplete if `stepsLeft` is negative. */
  readonly found: Node[] = [];
  /** Set it before a walk. */
  stepsLeft = 0;
  private readonly usualIds = new Int32Array(WORDS_MAX);
  private readonly usualBits = new Int32Array((MASKS + WORDS_MAX) * widthOf(WORDS_MAX));
  private words = new WordTable(0);
  private key = '';
  /** Index in `key` of the next word. It is beyond the end when all words are read. */
  private unread = 0;
  /** The id of each word that was read. */
  private ids = this.usualIds;
  private wordCount = 0;
  /** The sets of the current path, then the masks. Each has `width` integers. */
  private bits = this.usualBits;
  /** 0 until the masks are built. */
  private width = 0;
  private stepsPerSet = 0;
  /** Index in `bits` of the set of the current node. */
  private top = 0;
  /** The id of the word of each mask. */
  private readonly maskWords: number[] = [];
  private maskCount = 0;
  /** By the id of a word. An entry is stale unless `maskWords` confirms it. */
  private maskIndexes = new Int32Array(0);
  /** Further moves of `*`, as pairs of positions. */
  private readonly jumps: number[] = [];

  /** Hot path. */
  walkKey(root: Node, words: WordTable, key: string): void {
    this.begin(words, key.length + 1);
    this.setKey(key);
    this.visitAt(root, 0);
    this.end();
  }

  /** Matches some keys together, beginning at `first`. Returns their number. */
  walkKeys(root: Node, words: WordTable, keys: readonly string[], first: number): number {
    let end = first;
    let chars = 0;
    while (end < keys.length && chars < GROUP_CHARS) chars += keys[end++]!.length + 2;
    this.begin(words, chars);
    const starts = keys.slice(first, end).map((key, i) => {
      if (i > 0) this.ids[this.wordCount++] = END;
      const start = this.wordCount;
      this.setKey(key);
      this.readAll();
      return start;
    });
    if (this.beginSets(0)) {
      for (const start of starts) this.add(0, start);
      this.visitSet(root);
    }
    this.end();
    return end - first;
  }

  /** Matches a key in which `*` can also stand for all words of a level. */
  walkLevels(root: Node, words: WordTable, levels: readonly (readonly string[])[]): void {
    this.begin(words, WORDS_MAX);
    this.setKey('');
    for (const level of levels) {
      if (level.length !== 1) this.jumps.push(this.wordCount, this.wordCount + level.length);
      for (const word of level) this.ids[this.wordCount++] = words.find(word, 0, word.length);
    }
    if (this.beginSets(0)) this.visitSet(root);
    this.jumps.length = 0;
  }

  private begin(words: WordTable, wordsMax: number): void {
    if (wordsMax > WORDS_MAX) this.ids = new Int32Array(wordsMax);
    if (this.maskIndexes.length < words.idCount) this.maskIndexes = new Int32Array(2 * words.idCount);
    this.words = words;
    this.found.length = 0;
    this.wordCount = 0;
    this.width = 0;
  }

  /** Releases the memory of a long key. */
  private end(): void {
    this.key = '';
    this.ids = this.usualIds;
    this.bits = this.usualBits;
  }

  private setKey(key: string): void {
    this.key = key;
    this.unread = key === '' ? 1 : 0;
  }

  private readAll(): void {
    for (let isMore = true; isMore;) isMore = this.readWord();
  }

  /** Returns false at the end of the key. */
  private readWord(): boolean {
    const { key, unread } = this;
    if (unread > key.length) return false;
    let end = unread;
    while (end < key.length && key.charCodeAt(end) !== DOT) end++;
    this.ids[this.wordCount++] = this.words.find(key, unread, end);
    this.unread = end + 1;
    return true;
  }

  private visitAt(node: Node, position: number): void {
    if (--this.stepsLeft < 0) return;
    const { hash, star, children } = node;
    if (position === this.wordCount && !this.readWord()) this.found.push(node);
    else {
      const child = children?.get(this.ids[position]!);
      if (child !== undefined) this.visitAt(child, position + 1);
      if (star !== null) this.visitAt(star, position + 1);
    }
    if (hash === null) return;
    if (hash.children === null)
      this.found.push(hash); // only a word can follow `#`
    else if (this.beginSets(position)) this.visitHash(hash);
  }

  /** Makes `position` the only one of the current set. Returns false if too few steps are left. */
  private beginSets(position: number): boolean {
    if (this.width === 0) this.buildMasks();
    if (this.stepsLeft < 0) return false;
    this.top = 0;
    for (let i = 0; i < this.width; i++) this.bits[i] = 0;
    this.add(0, position);
    return true;
  }

  private buildMasks(): void {
    this.readAll();
    const { ids, wordCount } = this;
    const width = widthOf(wordCount);
    this.width = width;
    this.stepsPerSet = 1 + Math.floor(width / INTS_PER_STEP);
    this.maskCount = 0;
    for (let position = 0; position < wordCount; position++) {
      const word = ids[position]!;
      if (word < 0 || this.maskOf(word) >= 0) continue;
      this.maskIndexes[word] = this.maskCount;
      this.maskWords[this.maskCount++] = word;
    }
    this.stepsLeft -= this.maskCount * this.stepsPerSet;
    if (this.stepsLeft < 0) return;
    const end = (MASKS + this.maskCount) * width;
    if (end > this.bits.length) this.bits = new Int32Array(end);
    for (let i = STARTS * width; i < end; i++) this.bits[i] = 0;
    this.add(STARTS * width, 0);
    for (let position = 0; position < wordCount; position++) {
      const word = ids[position]!;
      if (word === END) {
        this.add(ENDS * width, position);
        this.add(STARTS * width, position + 1);
      } else if (word !== UNKNOWN) this.add(this.maskOf(word), position);
    }
    // The unused bits count as empty keys, which no set contains.
    this.bits[ENDS * width + width - 1]! |= -1 << wordCount;
    this.bits[STARTS * width + width - 1]! |= -2 << wordCount;
  }

  /** Returns the index in `bits`, or -1 if the key lacks the word. */
  private maskOf(word: number): number {
    const index = this.maskIndexes[word]!;
    return index < this.maskCount && this.maskWords[index] === word ? (MASKS + index) * this.width : -1;
  }

  /** Visits a node whose set is the current one. */
  private visitSet(node: Node): void {
    if (this.stepsLeft < 0) return;
    const { hash, star, children } = node;
    if (node.bucket !== null && this.hasEnd()) this.found.push(node);
    if (children !== null && children.size <= this.maskCount) children.forEach(this.visitWord);
    else if (children !== null) {
      this.stepsLeft -= this.maskCount;
      for (let i = 0; i < this.maskCount; i++) {
        const child = children.get(this.maskWords[i]!);
        if (child !== undefined) this.visitWord(child);
      }
    }
    if (star !== null) this.visitStar(star);
    if (hash !== null) this.visitHash(hash);
  }

  private readonly visitWord = (node: Node): void => {
    const { bits, top, width } = this;
    const mask = this.maskOf(node.word);
    if (mask < 0) {
      this.stepsLeft--;
      return;
    }
    let all = 0;
    for (let i = 0, carry = 0; i < width; i++) {
      const kept = bits[top + i]! & bits[mask + i]!;
      bits[top + width + i] = (kept << 1) | carry;
      carry = kept >>> 31;
      all |= kept;
    }
    this.descend(node, all !== 0);
  };

  private visitStar(node: Node): void {
    const { bits, top, width, jumps } = this;
    let all = 0;
    for (let i = 0, carry = 0; i < width; i++) {
      const kept = bits[top + i]! & ~bits[ENDS * width + i]!;
      bits[top + width + i] = (kept << 1) | carry;
      carry = kept >>> 31;
      all |= kept;
    }
    for (let i = 0; i < jumps.length; i += 2) {
      if (!this.has(top, jumps[i]!)) continue;
      this.add(top + width, jumps[i + 1]!);
      all = 1;
    }
    this.descend(node, all !== 0);
  }

  /** Subtracting the start of a key flips its bits up to the first position in the set, or else up to its end. */
  private visitHash(node: Node): void {
    const { bits, top, width } = this;
    for (let i = 0, borrow = 0; i < width; i++) {
      const own = bits[top + i]!;
      const stops = own | bits[ENDS * width + i]!;
      const starts = bits[STARTS * width + i]!;
      const rest = (stops - starts - borrow) | 0;
      bits[top + width + i] = own | ~(stops ^ rest);
      borrow = ((~stops & starts) | (~(stops ^ starts) & rest)) >>> 31;
    }
    this.descend(node, true);
  }

  /** Continues with the set that follows the current one. */
  private descend(node: Node, hasPositions: boolean): void {
    this.stepsLeft -= this.stepsPerSet;
    if (!hasPositions) return;
    this.top += this.width;
    this.visitSet(node);
    this.top -= this.width;
  }

  private hasEnd(): boolean {
    const { bits, top, width } = this;
    for (let i = 0; i < width; i++) if ((bits[top + i]! & bits[ENDS * width + i]!) !== 0) return true;
    return false;
  }

  private has(set: number, position: number): boolean {
    return (this.bits[set + (position >> 5)]! & (1 << position)) !== 0;
  }

  private add(set: number, position: number): void {
    this.bits[set + (position >> 5)]! |= 1 << position;
  }
}

/** Returns the integers of a set. A key has one position more than words. */
function widthOf(wordCount: number): number {
  return (wordCount >> 5) + 1;
}
