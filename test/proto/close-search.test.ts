/** Goal: connection.close is found among other frames wherever the stream is cut, and nowhere else. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CloseSearch } from '../../proto/amqp091/close-search.ts';
import { methodFrame } from '../../proto/amqp091/frame-writer.ts';
import { bodyFrame, publishFrames } from '../amqp091/support/client.ts';

const close = methodFrame(0, { name: 'connection.close', replyCode: 200, replyText: '', classId: 0, methodId: 0 });
const channelClose = methodFrame(1, { name: 'channel.close', replyCode: 200, replyText: '', classId: 0, methodId: 0 });
const heartbeat = Buffer.from([8, 0, 0, 0, 0, 0, 0, 0xce]);
const others = Buffer.concat([publishFrames(1, 'a'), heartbeat, bodyFrame(2, close.toString('latin1')), channelClose]);

test('connection.close and channel.close are found behind other frames, wherever the stream is cut', () => {
  const stream = Buffer.concat([others, close]);
  for (let cut = 0; cut <= stream.length; cut++) {
    const search = new CloseSearch('0-9-1');
    search.push(stream.subarray(0, cut));
    assert.equal(search.isFound, cut >= others.length + 11, `before ${cut}`);
    search.push(stream.subarray(cut));
    assert.equal(search.stepAt, others.length - channelClose.length, `cut at ${cut}`);
    assert.equal(search.isFound, true, `cut at ${cut}`);
  }
});
