// Records the messages of one queue that were published and not settled yet.
//
// One publisher feeds a track, in the order of its numbers. The `mark` of a message is its number and the
// track's name. Each message must arrive. With `order: 'first'`, the deliveries that are not marked as redelivered must
// also be in the order of publishing (one consumer, no priorities).
//
// A delivery after the settle is a duplicate. It is allowed if it is marked, and the client has cut its connection or
// leaders change. With changing leaders, dead letters and shovelled messages may also be repeated without a mark.
import { randomBytes } from 'node:crypto';
import { setTimeout as delay } from 'node:timers/promises';

const findingsMax = 20;
const patienceMs = 120_000;

export class Findings {
  lost = 0;
  duplicated = 0;
  reordered = 0;
  damaged = 0;
  refused = 0;
  /** The first findings as text. */
  texts = [];
  /** These two count allowed deliveries: marked ones, and those after the settle. */
  redelivered = 0;
  repeated = 0;

  constructor(areLeadersChanging) {
    this.areLeadersChanging = areLeadersChanging;
  }

  note(kind, text) {
    this[kind]++;
    if (this.texts.length < findingsMax) this.texts.push(`${kind}: ${text}`);
  }

  get total() {
    return this.lost + this.duplicated + this.reordered + this.damaged + this.refused;
  }
}

export class Track {
  published = 0;
  /** Unsettled messages, in order of publishing: number to body size. */
  #open = new Map();
  /** The number of the last delivery that was not marked. */
  #lastFirst = 0;

  constructor(name, findings, { order = 'first', isCut = false, isForwarded = false } = {}) {
    this.name = name;
    this.findings = findings;
    this.mayRepeatMarked = isCut || findings.areLeadersChanging;
    this.mayRepeatAny = isForwarded && findings.areLeadersChanging;
    this.isOrdered = order === 'first' && !this.mayRepeatAny;
  }

  isOpen(number) {
    return this.#open.has(number);
  }

  get openCount() {
    return this.#open.size;
  }

  publish(number, bodyBytes) {
    this.published++;
    this.#open.set(number, bodyBytes);
  }

  /** @returns the number of a delivered message */
  deliver(message) {
    const { fields, properties, content } = message;
    const number = Number(String(properties.messageId).split(' ')[0]);
    const bodyBytes = this.#open.get(number);
    if (bodyBytes === undefined) {
      this.#unexpected(number, fields.redelivered);
      return number;
    }
    if (content.length !== bodyBytes || (bodyBytes > 0 && content[bodyBytes - 1] !== byteOf(number))) {
      this.findings.note('damaged', `${this.name} ${number}: ${content.length} bytes, expected ${bodyBytes}`);
    }
    if (fields.redelivered) this.findings.redelivered++;
    else if (this.isOrdered) this.#inOrder(number);
    return number;
  }

  settle(number) {
    this.#open.delete(number);
  }

  /** Waits until all messages are settled, and ends the track. */
  async finish() {
    for (const endMs = performance.now() + patienceMs; this.openCount > 0 && performance.now() < endMs;)
      await delay(20);
    this.close();
  }

  /** Ends the track. Messages that are still missing are lost. */
  close() {
    if (this.#open.size === 0) return;
    const [first] = this.#open.keys();
    const text = `${this.name}: ${this.#open.size} of ${this.published} messages, the first is ${first}`;
    for (let left = this.#open.size; left > 0; left--) this.findings.note('lost', text);
  }

  #unexpected(number, isRedelivered) {
    if (this.mayRepeatAny || (this.mayRepeatMarked && isRedelivered)) this.findings.repeated++;
    else this.findings.note('duplicated', `${this.name} ${number} was settled before`);
  }

  #inOrder(number) {
    if (number <= this.#lastFirst)
      this.findings.note('reordered', `${this.name}: ${number} came after ${this.#lastFirst}`);
    else this.#lastFirst = number;
  }
}

const bodyBytesMax = 1024 * 1024;
/** Random, because the broker compresses what it stores. */
const filler = randomBytes(2 * bodyBytesMax);

/** Returns a body that ends with a byte derived from its number. */
export function bodyOf(number, bytes) {
  const start = (number * 40_009) % bodyBytesMax;
  const body = Buffer.from(filler.subarray(start, start + bytes));
  if (bytes > 0) body[bytes - 1] = byteOf(number);
  return body;
}

function byteOf(number) {
  return (number * 31 + 7) & 0xff;
}
