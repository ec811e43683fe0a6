/**
 * Opening a listener on real sockets, and the error for a port in use.
 */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect } from 'node:net';
import { test } from 'node:test';
import { amqp091 } from '../../node/amqp091/protocol.ts';
import { ListenFault } from '../../node/base/listen-fault.ts';
import { protocolAcceptor } from '../../node/network/accept/first-bytes.ts';
import { Listener } from '../../node/network/listener.ts';
import { TestClient } from '../amqp091/support/client.ts';

const options = { backlog: 16, tls: null, proxy: null };

test('port 0 picks a free port that speaks AMQP, and a port in use is named in the error', async () => {
  const { context } = new TestClient();
  const accept = protocolAcceptor([amqp091(context)], context);
  const listener = await Listener.open({ host: '127.0.0.1', port: 0 }, options, context, accept);
  try {
    assert.ok(listener.port > 0);
    const socket = connect(listener.port, '127.0.0.1');
    socket.write('GET / HTTP/1.1\r\n');
    const [answer] = (await once(socket, 'data')) as [Buffer];
    assert.equal(answer.toString('latin1'), 'AMQP\x00\x00\x09\x01');
    socket.destroy();
    await assert.rejects(
      Listener.open({ host: '127.0.0.1', port: listener.port }, options, context, accept),
      (error: unknown) => {
        assert.ok(error instanceof ListenFault);
        assert.equal(error.code, 'EADDRINUSE');
        assert.equal(error.message, `port ${listener.port} on 127.0.0.1 is taken by another program`);
        return true;
      },
    );
  } finally {
    listener.close();
  }
});
