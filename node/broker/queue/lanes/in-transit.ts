/**
 * The messages that have left their lane, and that the queue keeps until they have arrived somewhere else: dead letters
 * (`PendingDeadLetters`), and messages whose content is read for a copy (`PendingCopies`). They count as unsettled.
 *
 * A held dead letter needs only its position. This class also keeps the annotations that consumers have given to the messages.
 */
import { annotated } from '../../../../proto/amqp10/annotate.ts';
import { LazySet } from '../../../../proto/base/collections/lazy-map.ts';
import { PositionSet } from '../../../../proto/base/collections/position-set.ts';
import type { Message } from '../../../../proto/entry/message.ts';
import type { QueuedMessage } from '../../../../proto/entry/queued-message.ts';
import { SparseList } from '../pager/paged-list.ts';
import { Sums } from '../pager/sums.ts';
import { WAITING_ANNOTATIONS_BYTES_MAX } from '../queue.ts';

export interface ContentWaiter {
  /** Asks the pager for a content. */
  want(lane: number, position: number): void;
  /** Called when the content of a message that was passed to `need` has been read. */
  onContent(item: QueuedMessage): void;
}

export class InTransit extends SparseList {
  private readonly waiter: ContentWaiter;
  private readonly needed = new LazySet<number>();
  /** These two are created at first use. */
  private held: PositionSet | null = null;
  private annotations: Map<number, Buffer> | null = null;
  private annotationsBytes = 0;

  constructor(waiter: ContentWaiter) {
    super();
    this.waiter = waiter;
  }

  override add(item: QueuedMessage, annotations: Buffer | null = null): void {
    super.add(item);
    if (annotations === null || this.annotationsBytes + annotations.length > WAITING_ANNOTATIONS_BYTES_MAX) return;
    this.annotations ??= new Map();
    this.annotations.set(item.position, annotations);
    this.annotationsBytes += annotations.length;
  }

  override remove(item: QueuedMessage): void {
    super.remove(item);
    this.needed.delete(item.position);
    this.dropAnnotations(item.position);
  }

  private dropAnnotations(position: number): void {
    this.annotationsBytes -= this.annotations?.get(position)?.length ?? 0;
    this.annotations?.delete(position);
  }

  /** Removes the held messages, and adds those with an object to `into`. Returns the positions and the sums of the others. */
  takeHeld(into: QueuedMessage[]): [PositionSet, Sums] {
    const held = this.held ?? new PositionSet();
    for (const position of this.annotations?.keys() ?? []) if (held.has(position)) this.dropAnnotations(position);
    for (const item of [...this.values()].filter(({ position }) => held.has(position))) {
      held.remove(item.position, item.position);
      this.remove(item);
      into.push(item);
    }
    const sums = new Sums().addAll(this.onDisk);
    this.count -= sums.count;
    this.bytes -= sums.bytes;
    this.onDisk.clear();
    this.held = null;
    return [held, sums];
  }

  override takeAll(): QueuedMessage[] {
    this.needed.clear();
    this.held = this.annotations = null;
    this.annotationsBytes = 0;
    return super.takeAll();
  }

  /** Reads the content of a message if necessary, and keeps it in memory until `takeContent`. */
  need({ lane, position, message }: QueuedMessage): void {
    this.needed.add(position);
    if (message === null) this.waiter.want(lane, position);
  }

  /** Returns the content with its annotations. The content must be in memory. */
  takeContent(item: QueuedMessage): Message {
    this.needed.delete(item.position);
    return contentOf(item, this.annotations?.get(item.position) ?? null);
  }

  /** Lets the pager forget the object of a message, until `resume`. */
  hold({ position }: QueuedMessage): void {
    this.held ??= new PositionSet();
    this.held.add(position, position);
  }

  /** No held message is at or after this position. */
  get heldEnd(): number {
    return this.held === null || this.held.isEmpty ? 0 : this.held.last(this.held.rangeCount - 1) + 1;
  }

  /** Returns whether some message that is not held meets a condition. */
  someUnderWay(isMet: (item: QueuedMessage) => boolean): boolean {
    for (const item of this.values()) if (this.keepsObject(item) && isMet(item)) return true;
    return false;
  }

  /** Returns a held message. Returns null if it must be read first. */
  resume(position: number): QueuedMessage | null {
    const item = this.find(position);
    if (item === null || item.message === null) return null;
    this.held!.remove(position, position);
    return item;
  }

  override isNeeded({ position }: QueuedMessage): boolean {
    return this.needed.has(position);
  }

  override load(read: QueuedMessage): QueuedMessage | null {
    const item = super.load(read);
    if (item !== null && this.isNeeded(item)) this.waiter.onContent(item);
    return item;
  }

  protected hasPosition(position: number): boolean {
    return this.held?.has(position) === true;
  }

  protected keepsObject({ position }: QueuedMessage): boolean {
    return !this.hasPosition(position);
  }
}

/** Returns the content of a message that is in memory, with the annotations of a consumer. */
export function contentOf({ message }: QueuedMessage, annotations: Buffer | null): Message {
  return annotations === null ? message! : annotated(message!, annotations);
}
