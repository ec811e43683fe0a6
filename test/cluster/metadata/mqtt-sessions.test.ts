/** The records of MQTT sessions: versions decide between concurrent changes of different nodes. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { apply } from '../../../cluster/metadata/apply.ts';
import type { Command } from '../../../cluster/metadata/commands.ts';
import { MetadataState } from '../../../cluster/metadata/state.ts';
import { declareQueue, NODE_ID, putVhost } from '../builders.ts';

const ID = { vhost: '/', clientId: 'c' };
const owner = { nodeId: NODE_ID, incarnation: 1, connectionId: null };
const put = (version: number): Command => ({
  type: 'put-mqtt-session',
  session: { ...ID, version, owner, disconnectedAtMs: 0, expirySeconds: 1, will: null, sharedQueues: [] },
});
const end = (version: number): Command => ({ type: 'end-mqtt-session', ...ID, version });
/** Commands that create a session with version 3. */
const SETUP = [putVhost(), declareQueue({ name: 'mqtt-subscription-cqos1' }), put(0)];

for (const [claim, commands, lastReply, sessions, queues] of [
  ['a session ends with its queues', [end(3)], 'ok', 0, 0],
  ['a resumed session does not expire', [put(3), end(3)], 'refused', 1, 1],
  ['an expired session is not resumed', [end(3), put(3)], 'refused', 0, 0],
  ['a session is created once', [put(0)], 'refused', 1, 1],
  ['a late command does not end the next session', [end(3), put(0), end(3)], 'refused', 1, 0],
  ['sessions end with their vhost', [{ type: 'delete-vhost', name: '/' }, put(0)], 'not-found', 0, 0],
] as const) {
  test(claim, () => {
    const state = new MetadataState();
    const replies = [...SETUP, ...commands].map((command, i) => apply(state, command, i + 1).reply.type);
    assert.deepEqual([replies.at(-1), state.size('mqttSessions'), state.size('queues')], [lastReply, sessions, queues]);
  });
}
