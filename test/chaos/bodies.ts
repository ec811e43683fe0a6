/** The bodies of the messages of a chaos run. A body is text, and follows from the number of its message. */
import type { Book } from './book.ts';

const BODY_BYTES = [0, 50, 1000, 20_000] as const;
const LARGE_ONE_IN = 200;
const LARGE_BYTES = 300_000;

/** Many bodies of a fanout have pieces, which links and disks share between its queues. */
const FANOUT_BYTES = [0, 50, 70_000, 50, 100_000, 1000, 50, 300_000, 1000, 20_000, 600_000] as const;
/** A large body has its offset in each stretch of this size, so that no two parts of it are equal. */
const MARKED_BYTES = 32_768;

/** Returns the number, followed by bytes whose count depends on the number. */
export function bodyOf(number: number, isFanout = false): Buffer {
  const usual = number % LARGE_ONE_IN === 0 ? LARGE_BYTES : BODY_BYTES[number % BODY_BYTES.length]!;
  const text = `${number} `;
  const body = Buffer.alloc(text.length + (isFanout ? FANOUT_BYTES[number % FANOUT_BYTES.length]! : usual), text);
  for (let at = MARKED_BYTES; at < body.length; at += MARKED_BYTES) body.write(`@${at}`, at);
  return body;
}

/**
 * Records a delivery, and returns the number of its message.
 * @param copy the index of the queue in a fanout. Its copies have consecutive numbers, and the body of the first
 */
export function recordDelivery(book: Book, queue: string, body: Buffer, isRedelivered: boolean, copy?: number): number {
  const first = Number.parseInt(body.toString('latin1', 0, 20), 10);
  const number = first + (copy ?? 0);
  book.onDelivery(number, queue, isRedelivered, first >= 0 && body.equals(bodyOf(first, copy !== undefined)));
  return number;
}
