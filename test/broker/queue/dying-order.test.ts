/** Dead letters that have waited while their node may have been replaced are not overtaken (rule 57). */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { DeadLetters } from '../../../node/broker/queue/context.ts';
import { Dying, type DyingOwner } from '../../../node/broker/queue/dying.ts';
import { InTransit } from '../../../node/broker/queue/in-transit.ts';
import type { Queue } from '../../../node/broker/queue/queue.ts';
import { QueuedMessage, StoreState } from '../../../proto/entry/queued-message.ts';
import { message } from '../support/messages.ts';

for (const lacking of ['witness', 'bound'] as const) {
  test(`a dead letter that has waited for a ${lacking} precedes one that dies as soon as the witnesses are back`, () => {
    let isIncluded = lacking !== 'bound';
    const lookAhead = { isWitnessed: lacking !== 'witness', isLone: false, includes: () => isIncluded };
    const owner = { lookAhead, inTransit: new InTransit(), settings: { behaviour: {} }, onDyingRoom() {} };
    const published: string[] = [];
    const deadLetters = {
      flowOf: () => null,
      publish: (_queue: Queue, dead: { body(): Buffer }) => void published.push(dead.body().toString()),
    };
    const dying = new Dying({} as Queue, owner as unknown as DyingOwner, deadLetters as unknown as DeadLetters, true);
    const bury = (position: number): void => {
      const item = new QueuedMessage(1, position, message('', 'q', { body: `${position}` }), 0, true, 1, 0, 0);
      item.storeState = StoreState.stored;
      dying.bury(item, 'expired');
    };
    bury(1);
    [lookAhead.isWitnessed, isIncluded] = [false, true];
    if (lacking === 'bound') dying.onStored();
    lookAhead.isWitnessed = true; // `onStored` follows only with the next tick
    bury(2);
    dying.onStored();
    assert.deepEqual(published, ['1', '2']);
  });
}
