/** The fuzz targets of AMQP 1.0. The tests and the command line of `test/fuzz` run them. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import rhea from 'rhea';
import type { PluginFuzzing } from '../../../fuzz/targets/of-plugins.ts';
import { WAIT_MS_MAX } from '../../../support/wait-for.ts';
import { amqp10Frames, amqp10Performatives } from './frames.ts';
import { amqp10SessionsOf } from './sessions.ts';

export const fuzzing: PluginFuzzing = {
  protocol: 'AMQP10',
  parsers: [amqp10Frames, amqp10Performatives],
  sessionsOf: amqp10SessionsOf,
  async visit(ports) {
    const login = { username: 'guest', password: 'guest' };
    const connection = rhea
      .create_container()
      .connect({ host: '127.0.0.1', port: ports.amqp!, reconnect: false, ...login });
    const inTime = { signal: AbortSignal.timeout(WAIT_MS_MAX) };
    connection.open_sender('visit').once('sendable', ({ sender }) => sender.send({ body: 'still there' }));
    const [{ message }] = await once(connection.open_receiver('visit'), 'message', inTime);
    assert.equal(message.body, 'still there');
    connection.close();
    await once(connection, 'connection_close', inTime);
  },
};
