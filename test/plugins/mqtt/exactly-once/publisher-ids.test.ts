/** Queues discard repeated sequences of idempotent publishers, so no other publisher may get an id in their range. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Refusal } from '../../../../node/broker/base/refusal.ts';
import { RecordingSink, World } from '../../../broker/support/world.ts';
import { messageOf } from '../../../support/queues/test-bench.ts';

test('an ordinary publish is not idempotent, however often the node has started', () => {
  for (const incarnation of [1, 0x7fff, 0x8000, 0xffff]) {
    const publisher = new World({ incarnation }).session().createPublisher(new RecordingSink(), 1);
    const route = publisher.route('amq.topic', 'a');
    assert.ok(!(route instanceof Refusal));
    const message = messageOf('body');
    publisher.publish(route, message, 1);
    assert.equal(message.isIdempotent, false, `incarnation ${incarnation}`);
  }
});
