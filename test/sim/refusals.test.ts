/**
 * Goal: a publish that a leader has refused is not confirmed by the next one, whatever the reason was (rule 20).
 *
 * Method: the leader refuses a publish and commits a later one. It is killed before its answers reach the publisher's
 * node, which then repeats both. Each reason in `canRefusePublishes` has a row here.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Refusal } from '../../node/broker/base/refusal.ts';
import { QueueClient } from '../../node/broker/proxy/queue-client.ts';
import type { Message } from '../../proto/entry/message.ts';
import { message } from '../broker/support/messages.ts';
import { Backlog, MIRRORED, QUORUM } from './support/sim-backlog.ts';

const sized = (body: string): Message => message('', 'jobs', { deliveryMode: 2, body });

/** The queue refuses the second message. */
const reasons: readonly (readonly [name: string, policy: Record<string, unknown>, messages: () => Message[]])[] = [
  ['a length limit', { 'max-length-bytes': 5, overflow: 'reject-publish' }, () => ['a', 'too long', 'c'].map(sized)],
];

for (const [name, policy, messages] of reasons) {
  for (const plan of [QUORUM, MIRRORED]) {
    test(`a publish that a ${plan.type} queue has refused for ${name} gets a nack from the next leader`, async () => {
      const life = await Backlog.begin({ ...plan, policy: { ...plan.policy, ...policy } }, 0, 3, false);
      const connection = life.connect(life.others[0]!);
      const results: boolean[] = [];
      const onPublishDone = (token: number, isAccepted: boolean): void => {
        results[token - 1] = isAccepted;
      };
      const publisher = connection.session.createPublisher({ onPublishDone, onPublisherFlow() {} }, 1);
      const route = publisher.route('', plan.name);
      const queue = connection.find(plan.name);
      assert.ok(!(route instanceof Refusal) && queue instanceof QueueClient);

      const { onPublished } = queue;
      queue.onPublished = () => {};
      for (const [index, each] of messages().entries()) publisher.publish(route, each, index + 1);
      await life.world.live(100);
      assert.equal(results.length, 0);
      life.leader.kill();
      queue.onPublished = onPublished;

      await life.until(() => Object.keys(results).length === 3);
      assert.deepEqual(results, [true, false, true]);
    });
  }
}
