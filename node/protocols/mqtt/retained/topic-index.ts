/**
 * A set of topics that is searched with MQTT topic filters. Pure.
 *
 * The topics are sorted, so each branch of the topic tree is one range, and a search skips the branches that cannot
 * match. The cursor of a search is a plain string. Any node can continue the search from it, even after topics were
 * added or removed.
 *
 * A filter matches the same topics as its binding does. A topic with dots is therefore sorted by its path, in which
 * each dot is replaced by a slash. Its entry consists of the path, a zero character, and the topic.
 */
import { matchesFilter } from '../../../../proto/mqtt/topics.ts';
import type { TopicMapping } from '../mapping/topic-mapping.ts';

/** A larger block is split. An insertion moves the topics of one block. */
const BLOCK_COUNT_MAX = 512;
/** The character after '/'. All topics that begin with `a/` are less than `a0`. */
const AFTER_SEPARATOR = '0';

export class TopicIndex {
  /** Sorted, and none is empty. */
  private readonly blocks: string[][] = [];
  private readonly mapping: TopicMapping;

  constructor(mapping: TopicMapping) {
    this.mapping = mapping;
  }

  add(topic: string): void {
    const entry = this.entryOf(topic);
    const blockIndex = Math.min(this.blockFrom(entry), this.blocks.length - 1);
    const block = this.blocks[blockIndex];
    if (block === undefined) {
      this.blocks.push([entry]);
      return;
    }
    const index = indexFrom(block, entry);
    if (block[index] !== entry) block.splice(index, 0, entry);
    if (block.length > BLOCK_COUNT_MAX) this.blocks.splice(blockIndex + 1, 0, block.splice(BLOCK_COUNT_MAX / 2));
  }

  delete(topic: string): void {
    const entry = this.entryOf(topic);
    const blockIndex = this.blockFrom(entry);
    const block = this.blocks[blockIndex];
    if (block === undefined) return;
    const index = indexFrom(block, entry);
    if (block[index] === entry) block.splice(index, 1);
    if (block.length === 0) this.blocks.splice(blockIndex, 1);
  }

  /**
   * Passes the matching topics to `take`, in order, until it returns false or `stepsMax` topics were examined.
   * @param filter null matches all topics, including those that begin with `$`
   * @param from '' at first, and then the result of the previous call
   * @returns where to continue, or null at the end
   */
  search(filter: string | null, from: string, stepsMax: number, take: (topic: string) => boolean): string | null {
    const levels = this.mapping
      .pathOf(filter ?? '#')
      .split('/')
      .map((level) => (level === '*' ? '+' : level));
    const pattern = levels.join('/');
    let next: string | null = from;
    for (let step = 0; step < stepsMax && next !== null; step++) {
      const entry = this.firstFrom(next);
      if (entry === null) return null;
      const [path = '', topic = path] = entry.split('\0');
      const isMatch = filter === null || matchesFilter(pattern, path);
      next = isMatch ? `${entry}\0` : nextCandidate(levels, path);
      if (isMatch && !take(topic)) break;
    }
    return next;
  }

  private entryOf(topic: string): string {
    const path = this.mapping.pathOf(topic);
    return path === topic ? topic : `${path}\0${topic}`;
  }

  private firstFrom(text: string): string | null {
    const block = this.blocks[this.blockFrom(text)];
    return block === undefined ? null : block[indexFrom(block, text)]!;
  }

  private blockFrom(text: string): number {
    return countBefore(this.blocks, (block) => block[block.length - 1]! < text);
  }
}

/** Returns a lower bound for the next match after a topic that does not match. Null if there can be none. */
function nextCandidate(filterLevels: readonly string[], topic: string): string | null {
  let parent = '';
  for (const [depth, level] of topic.split('/').entries()) {
    const wanted = filterLevels[depth];
    if (wanted === '#') break;
    if (wanted !== '+' && wanted !== level) {
      const candidates = wanted === undefined ? [] : [parent + wanted, `${parent}${wanted}/`];
      const afterParent = depth === 0 ? null : parent.slice(0, -1) + AFTER_SEPARATOR;
      return candidates.find((candidate) => candidate > topic) ?? afterParent;
    }
    parent += `${level}/`;
  }
  return `${topic}\x01`; // after all entries with this path
}

function indexFrom(block: readonly string[], text: string): number {
  return countBefore(block, (topic) => topic < text);
}

/** Binary search for the first item for which `isBefore` is false. */
function countBefore<T>(sorted: readonly T[], isBefore: (item: T) => boolean): number {
  let low = 0;
  let high = sorted.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (isBefore(sorted[middle]!)) low = middle + 1;
    else high = middle;
  }
  return low;
}
