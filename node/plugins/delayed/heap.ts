/** A binary heap whose first item is the smallest. */

export class Heap<Item> {
  private readonly compare: (a: Item, b: Item) => number;
  private items: Item[] = [];

  constructor(compare: (a: Item, b: Item) => number) {
    this.compare = compare;
  }

  get first(): Item | null {
    return this.items[0] ?? null;
  }

  add(item: Item): void {
    const { items } = this;
    let index = items.length;
    while (index > 0) {
      const parent = (index - 1) >> 1;
      if (this.compare(items[parent]!, item) <= 0) break;
      items[index] = items[parent]!;
      index = parent;
    }
    items[index] = item;
  }

  removeFirst(): void {
    const { items } = this;
    const last = items.pop();
    if (last === undefined || items.length === 0) return;
    let index = 0;
    for (let child = 1; child < items.length; child = 2 * index + 1) {
      if (child + 1 < items.length && this.compare(items[child + 1]!, items[child]!) < 0) child++;
      if (this.compare(last, items[child]!) <= 0) break;
      items[index] = items[child]!;
      index = child;
    }
    items[index] = last;
  }

  removeAll(removed: ReadonlySet<Item>): void {
    // A sorted array is a valid heap.
    if (removed.size > 0) this.items = this.items.filter((item) => !removed.has(item)).sort(this.compare);
  }
}
