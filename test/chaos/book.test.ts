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
    'given once and acknowledged',
    null,
    (book, number) => {
      book.onDelivery(number, 'q', false, true);
      book.onAck(number);
    },
  ],
  [
    'given again, and it says so',
    null,
    (book, number) => [false, true].map((again) => book.onDelivery(number, 'q', again, true)),
  ],
  ['nobody was given it', 'lost', () => {}],
  [
    'two say that they are the first',
    'delivered twice',
    (book, number) => [1, 2].map(() => book.onDelivery(number, 'q', false, true)),
  ],
  ['from a queue where it never was', 'unknown', (book, number) => book.onDelivery(number, 'other', false, true)],
  [
    'with another body',
    'unknown',
    (book, number) => [false, true].map((isWhole) => book.onDelivery(number, 'q', false, isWhole)),
  ],
  [
    'acknowledged while all was well, and there again',
    'delivered after its ack',
    (book, number) => {
      book.onDelivery(number, 'q', false, true);
      book.onAck(number);
      book.onDelivery(number, 'q', true, true);
    },
  ],
  [
    'acknowledged during a fault, and there again',
    null,
    (book, number) => {
      book.beginFault();
      book.onDelivery(number, 'q', false, true);
      book.onAck(number);
      book.onDelivery(number, 'q', true, true);
    },
  ],
  [
    'after one that was published later',
    'out of order',
    (book, number) => {
      book.onDelivery(book.onPublish('q', 'p.1'), 'q', false, true);
      book.onDelivery(number, 'q', false, true);
    },
  ],
];

for (const [claim, flaw, act] of cases) {
  test(`${claim}: ${flaw ?? 'all is well'}`, () => {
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
