/** The fuzz targets of STOMP. The tests and the command line of `test/fuzz` run them. */
import assert from 'node:assert/strict';
import type { PluginFuzzing } from '../../../fuzz/targets/of-plugins.ts';
import { RawStompClient } from '../../../support/stomp/client.ts';
import { stompDestinations, stompFrames, stompMapping } from './parsers.ts';
import { stompSessionsOf } from './sessions.ts';

export const fuzzing: PluginFuzzing = {
  protocol: 'STOMP',
  parsers: [stompFrames, stompMapping, stompDestinations],
  sessionsOf: stompSessionsOf,
  async visit(ports) {
    const client = await RawStompClient.connect(ports.stomp!);
    const destination = '/exchange/amq.direct/visit';
    await client.request('SUBSCRIBE', { id: 'visit', destination });
    await client.request('SEND', { destination }, 'still there');
    assert.deepEqual(await client.bodies(1), ['still there']);
    await client.request('DISCONNECT');
  },
};
