/** The `Book` of `npm run chaos` detects each kind of flaw. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Book, type Flaw } from './book.ts';

/** Returns a book with one confirmed message. */
function withOne(): { readonly book: Book; readonly number: number } {
  const book = new Book();
  const number = book.onPublish('q', 'p.1');
  book.onConfirm(number);
  return { book, number };
}

const cases: readonly (readonly [claim: string, flaw: Flaw | null, act: (book: Book, number: number) => void])[] = [
  [
    'a message is delivered once and acknowledged',
    null,
    (book, number) => {
      book.onDelivery(number, 'q', false, true);
      book.onAck(number);
    },
  ],
  [
    'a second delivery is marked as redelivered',
    null,
    (book, number) => [false, true].map((again) => book.onDelivery(number, 'q', again, true)),
  ],
  ['a message is never delivered', 'lost', () => {}],
  [
    'two deliveries are not marked as redelivered',
    'delivered twice',
    (book, number) => [1, 2].map(() => book.onDelivery(number, 'q', false, true)),
  ],
  ['a delivery from the wrong queue', 'unknown', (book, number) => book.onDelivery(number, 'other', false, true)],
  [
    'a delivery with a changed body',
    'unknown',
    (book, number) => [false, true].map((isWhole) => book.onDelivery(number, 'q', false, isWhole)),
  ],
  [
    'a message returns after an ack without a fault',
    'delivered after its ack',
    (book, number) => {
      book.onDelivery(number, 'q', false, true);
      book.onAck(number);
      book.onDelivery(number, 'q', true, true);
    },
  ],
  [
    'a message returns after an ack during a fault',
    null,
    (book, number) => {
      book.beginFault();
      book.onDelivery(number, 'q', false, true);
      book.onAck(number);
      book.onDelivery(number, 'q', true, true);
    },
  ],
  [
    'a message is delivered after a later one',
    'out of order',
    (book, number) => {
      book.onDelivery(book.onPublish('q', 'p.1'), 'q', false, true);
      book.onDelivery(number, 'q', false, true);
    },
  ],
];

for (const [claim, flaw, act] of cases) {
  test(`${claim}: ${flaw ?? 'no flaw'}`, () => {
    const { book, number } = withOne();
    act(book, number);
    book.checkEnd();
    assert.deepEqual([...book.flaws.keys()], flaw === null ? [] : [flaw]);
  });
}

test('an unconfirmed message may be missing', () => {
  const book = new Book();
  book.onPublish('q', 'p.1');
  book.checkEnd();
  assert.deepEqual([book.told, book.waiting], [[], 0]);
});
