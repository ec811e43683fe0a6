/** The bodies of the messages of a chaos run. A body is text, and follows from the number of its message. */
import type { Book } from './book.ts';

const BODY_BYTES = [0, 50, 1000, 20_000] as const;
const LARGE_ONE_IN = 200;
const LARGE_BYTES = 300_000;

/** Returns the number, followed by bytes whose count depends on the number. */
export function bodyOf(number: number): Buffer {
  const bytes = number % LARGE_ONE_IN === 0 ? LARGE_BYTES : BODY_BYTES[number % BODY_BYTES.length]!;
  const text = `${number} `;
  return Buffer.alloc(text.length + bytes, text);
}

/** Records a delivery, and returns the number of its message. */
export function recordDelivery(book: Book, queue: string, body: Buffer, isRedelivered: boolean): number {
  const number = Number.parseInt(body.toString('latin1', 0, 20), 10);
  book.onDelivery(number, queue, isRedelivered, number >= 0 && body.equals(bodyOf(number)));
  return number;
}
