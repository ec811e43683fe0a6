/** The `Book` of `npm run chaos` detects each kind of flaw. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ACKS_IN_FLIGHT, Book, type Flaw, keyOf } from './book.ts';
import { faultTimesIn } from './unplanned-faults.ts';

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

/** The steps of one message. A fault happens after one of them, and a minute passes between any two events. */
const STEPS = ['publish', 'confirm', 'ack', 'further acks', 'redelivery'] as const;

const FAULTS = {
  'an injected fault': (book: Book) => book.beginFault()(),
  'a lost link': (book: Book, nowMs: number) => (book.unplannedFaults = () => [nowMs]),
  "the end of the consumer's connection": (book: Book) => book.onConnectionLost('q'),
  "the end of another queue's consumer": (book: Book) => book.onConnectionLost('other'),
  "the end of a publisher's connection": (book: Book) => book.onConnectionLost(null),
} as const;

function flawsAfter(fault: keyof typeof FAULTS, after: (typeof STEPS)[number]): readonly Flaw[] {
  let nowMs = 0;
  const book = new Book(() => nowMs);
  const take = (number: number): void => {
    book.onDelivery(number, 'q', false, true);
    book.onAck(number);
  };
  for (const step of STEPS) {
    if (step === 'publish') book.onPublish('q', 'p.1');
    if (step === 'confirm') book.onConfirm(0);
    if (step === 'ack') take(0);
    if (step === 'further acks') for (let i = 0; i < ACKS_IN_FLIGHT; i++) take(book.onPublish('q', 'p.1'));
    if (step === 'redelivery') book.onDelivery(0, 'q', true, true);
    nowMs += 60_000;
    if (step === after) FAULTS[fault](book, nowMs);
    nowMs += 60_000;
  }
  book.checkEnd();
  return [...book.flaws.keys()];
}

for (const [fault, excusedAfter] of [
  ['an injected fault', ['publish', 'ack']],
  ['a lost link', ['publish', 'ack']],
  ["the end of the consumer's connection", ['publish', 'ack']],
  ["the end of another queue's consumer", []],
  ["the end of a publisher's connection", []],
] as const) {
  const when = excusedAfter.length === 0 ? 'never' : 'only while the publish or the ack is in flight';
  test(`${fault} explains a delivery after an ack: ${when}`, () => {
    assert.deepEqual(
      STEPS.filter((step) => flawsAfter(fault, step).length === 0),
      excusedAfter,
    );
  });
}

test('lost links and changes of leader are found in the log of a node, with their times', () => {
  const log = [
    'the link with rabbit@b is down: nothing was received from rabbit@a for 600 ms',
    'linked with rabbit@b',
    'moving the leadership of 1 queue away from rabbit@b: the node is sick, or its links lose data',
    'the leaders of queues are unevenly spread: moving 2 of 5 to other nodes',
  ].map((msg, hours) => JSON.stringify({ level: 'warn', time: Date.now() + hours * 3_600_000, msg }));
  assert.deepEqual(
    faultTimesIn(log.join('\n')).map((atMs) => Math.round(Math.abs(atMs - performance.now()) / 3_600_000)),
    [0, 2, 3],
  );
});

/** Steps: `a` and `b` have one key, and `c` another. A letter is a delivery; `+` acknowledges, and `-` returns. */
const stories: readonly (readonly [claim: string, steps: string, isGrouped: boolean, flaws: readonly Flaw[]])[] = [
  ['others pass a returned message', 'a- b+ c+ a+', false, []],
  ['a returned message never comes back', 'a- b+ c+', false, ['lost']],
  ['another key passes a returned message', 'a- c+ a- a+ b+', true, []],
  ['a returned message is passed by its own key', 'a- b+ a+ c+', true, ['out of order']],
  ['a held message is passed by its own key', 'a b+ a+ c+', true, ['out of order']],
  ['the first deliveries of a key are swapped', 'b+ a+ c+', true, ['out of order']],
];

for (const [claim, steps, isGrouped, flaws] of stories) {
  test(`${isGrouped ? 'groups' : 'retries'}: ${claim}: ${flaws[0] ?? 'no flaw'}`, () => {
    const book = new Book();
    if (isGrouped) book.groupedQueues.add('q');
    const all = Array.from({ length: 100 }, () => book.onPublish('q', 'p.1'));
    const b = all.findIndex((number) => number > 0 && keyOf(number) === keyOf(0));
    const numbers: Record<string, number> = { a: 0, b, c: b + 1 };
    for (const number of Object.values(numbers)) book.onConfirm(number);
    const seen = new Set<number>();
    for (const [name, answer] of steps.split(' ')) {
      const number = numbers[name!]!;
      book.onDelivery(number, 'q', seen.has(number), true);
      seen.add(number);
      if (answer === '+') book.onAck(number);
      if (answer === '-') book.onReturn(number);
    }
    book.checkEnd();
    assert.deepEqual([...book.flaws.keys()], flaws);
  });
}
