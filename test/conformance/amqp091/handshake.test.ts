/**
 * The handshake: protocol header, authentication, tuning, opening a vhost (behaviours 1 to 22). Tests that
 * wait for a time-out run at the same time.
 */
import assert from 'node:assert/strict';
import { after, describe, test } from 'node:test';
import { startBroker } from '../../support/broker/broker.ts';
import { RABBIT_VERSION } from '../../support/broker/rabbit-release.ts';
import { uniqueName } from '../../support/raw-client/channel.ts';
import {
  PROTOCOL_HEADER,
  sendAmqplain,
  sendPlain,
  sendStartOk,
  start,
  tune,
} from '../../support/raw-client/connect.ts';
import { DEFAULT_WAIT_MS, type RawConnection } from '../../support/raw-client/connection.ts';
import { plain } from '../../support/raw-client/table.ts';

const SASL_HEADER = 'AMQP\x03\x01\0\0';
const LOGIN_REFUSED =
  'ACCESS_REFUSED - Login was refused using authentication mechanism PLAIN. For details see the broker logfile.';

const broker = await startBroker();
after(() => broker.stop());

describe('handshake', { concurrency: true }, () => {
  test('[1] connection.start offers version 0-9, PLAIN and AMQPLAIN, and en_US', async (t) => {
    const method = await start(await broker.dial(t));
    assert.equal(method.number('versionMajor'), 0);
    assert.equal(method.number('versionMinor'), 9);
    const mechanisms = broker.isRabbit4 ? ['AMQPLAIN', 'ANONYMOUS', 'PLAIN'] : ['AMQPLAIN', 'PLAIN'];
    assert.deepEqual(method.text('mechanisms').split(' ').sort(), mechanisms);
    assert.equal(method.text('locales'), 'en_US');
  });

  test('[2] server properties contain RabbitMQ as the product and a version that clients can parse', async (t) => {
    const properties = plain((await start(await broker.dial(t))).table('serverProperties'));
    for (const key of ['capabilities', 'cluster_name', 'copyright', 'information', 'platform', 'product', 'version']) {
      assert.ok(key in properties, `server property ${key} is missing`);
    }
    assert.equal(properties['product'], 'RabbitMQ');
    assert.equal(properties['version'], broker.expected({ rabbit: RABBIT_VERSION, warren: '3.13.7' }));
    assert.equal(typeof properties['platform'], 'string');
  });

  test('[3] all capabilities of RabbitMQ are announced', async (t) => {
    const properties = plain((await start(await broker.dial(t))).table('serverProperties'));
    assert.deepEqual(properties['capabilities'], {
      publisher_confirms: true,
      exchange_exchange_bindings: true,
      'basic.nack': true,
      consumer_cancel_notify: true,
      'connection.blocked': true,
      consumer_priorities: true,
      authentication_failure_close: true,
      per_consumer_qos: true,
      direct_reply_to: true,
    });
  });

  test('[4] tune proposes 2047 channels, frames of 128 KiB and a heartbeat of 60 s', async (t) => {
    const connection = await broker.dial(t);
    await start(connection);
    sendPlain(connection);
    const offer = await connection.expect(0, 'connection.tune');
    assert.deepEqual(offer.fields, { channelMax: 2047, frameMax: 131_072, heartbeat: 60 });
  });

  for (const { name, header } of [
    { name: 'AMQP 0 0 9 2', header: 'AMQP\0\0\x09\x02' },
    { name: 'HTTP/1.1', header: 'HTTP/1.1' },
    { name: 'GET / HT', header: 'GET / HTTP/1.1\r\n\r\n' },
  ]) {
    test(`[5] header ${name} is answered with AMQP 0 0 9 1, and the socket is closed`, async (t) => {
      const connection = await broker.dial(t);
      connection.send(header);
      // RabbitMQ 4 proposes AMQP 1.0, unless the client has asked for 0-9.
      const expected = broker.isRabbit4 && !header.startsWith('AMQP') ? SASL_HEADER : PROTOCOL_HEADER;
      assert.equal(await connection.protocolHeaders.take('a protocol header', DEFAULT_WAIT_MS), expected);
      await connection.expectDropped();
    });
  }

  test('[6] the old forms of the 0-9 and 0-8 headers are accepted', async (t) => {
    const asNine = await start(await broker.dial(t), 'AMQP\x01\x01\0\x09');
    assert.deepEqual([asNine.number('versionMajor'), asNine.number('versionMinor')], [0, 9]);
    const starting = start(await broker.dial(t), 'AMQP\x01\x01\x08\0');
    if (broker.isRabbit4) return assert.rejects(starting, /closed the socket/); // it has no AMQP 0-8
    const asEight = await starting;
    assert.deepEqual([asEight.number('versionMajor'), asEight.number('versionMinor')], [8, 0]);
    assert.deepEqual(plain(asEight.table('serverProperties'))['capabilities'], {});
  });

  for (const { name, header } of [
    { name: 'AMQP 0 1 0 0', header: 'AMQP\0\x01\0\0' },
    { name: 'AMQP 3 1 0 0', header: SASL_HEADER },
  ]) {
    test(`[7] header ${name} of AMQP 1.0 is answered with a header`, async (t) => {
      const connection = await broker.dial(t);
      connection.send(Buffer.from(header, 'latin1'));
      const answer = await connection.protocolHeaders.take('a protocol header', DEFAULT_WAIT_MS);
      // RabbitMQ 3.13 speaks AMQP 1.0 only with a plugin.
      assert.equal(answer, broker.kind === 'rabbit' && !broker.isRabbit4 ? PROTOCOL_HEADER : SASL_HEADER);
      if (answer !== header) await connection.expectDropped();
    });
  }

  test('[8] a socket that sends no header is closed after 10 s', async (t) => {
    const openedAt = performance.now();
    const connection = await broker.dial(t);
    await connection.expectDropped(10_000 + DEFAULT_WAIT_MS);
    const waitedMs = performance.now() - openedAt;
    assert.ok(waitedMs > 9000, `closed after ${waitedMs} ms, expected about 10,000`);
  });

  for (const { name, user, password } of [
    { name: 'a wrong password', user: 'guest', password: 'wrong' },
    { name: 'an unknown user', user: 'nobody', password: 'guest' },
  ]) {
    test(`[9] ${name} is reported at once to a client with authentication_failure_close`, async (t) => {
      const connection = await broker.dial(t);
      await start(connection);
      sendPlain(connection, { user, password });
      await connection.expectClose(403, LOGIN_REFUSED, null);
    });

    test(`[10] ${name}, without authentication_failure_close: the socket is closed after 3 s without a message`, async (t) => {
      const connection = await broker.dial(t);
      await start(connection);
      await expectDroppedAfter3Seconds(connection, () => sendPlain(connection, { user, password, capabilities: {} }));
    });
  }

  for (const { name, mechanism, response } of [
    { name: 'an unknown mechanism', mechanism: 'NOPE', response: '\0guest\0guest' },
    { name: 'a PLAIN response without NULs', mechanism: 'PLAIN', response: 'guest guest' },
  ]) {
    test(`[11] ${name}: no frame, the socket is closed after 3 s`, async (t) => {
      const connection = await broker.dial(t);
      await start(connection);
      await expectDroppedAfter3Seconds(connection, () => sendStartOk(connection, mechanism, response));
    });
  }

  test('[12] AMQPLAIN with LOGIN and PASSWORD logs in', async (t) => {
    const connection = await broker.dial(t);
    await start(connection);
    sendAmqplain(connection, 'guest', 'guest');
    await connection.expect(0, 'connection.tune');
  });

  test('[12] an empty AMQPLAIN response closes the socket', async (t) => {
    const connection = await broker.dial(t);
    await start(connection);
    sendStartOk(connection, 'AMQPLAIN', '');
    await connection.expectDropped();
  });

  test('[13] an unknown vhost is refused', async (t) => {
    const connection = await broker.dial(t);
    await start(connection);
    sendPlain(connection);
    await tune(connection);
    connection.sendMethod(0, 'connection.open', { virtualHost: 'nope' });
    await connection.expectClose(530, 'NOT_ALLOWED - vhost nope not found', 'connection.open');
  });

  test('[14] a vhost for which the user has no permissions is refused', async (t) => {
    const user = uniqueName('stranger');
    await broker.admin.addUser(user, 'secret');
    const connection = await broker.dial(t);
    await start(connection);
    sendPlain(connection, { user, password: 'secret' });
    await tune(connection);
    connection.sendMethod(0, 'connection.open', { virtualHost: '/' });
    await connection.expectClose(
      530,
      `NOT_ALLOWED - access to vhost '/' refused for user '${user}'`,
      'connection.open',
    );
  });

  for (const channelMax of [4000, 0]) {
    test(`[15] tune-ok with channel_max ${channelMax} exceeds the proposal: the socket is closed`, async (t) => {
      const connection = await broker.dial(t);
      await start(connection);
      sendPlain(connection);
      await expectDroppedAfter3Seconds(connection, () => tune(connection, { channelMax }));
    });
  }

  for (const frameMax of [200_000, 0, 4095]) {
    test(`[16] tune-ok with frame_max ${frameMax} closes the socket`, async (t) => {
      const connection = await broker.dial(t);
      await start(connection);
      sendPlain(connection);
      await expectDroppedAfter3Seconds(connection, () => tune(connection, { frameMax }));
    });
  }

  for (const heartbeat of [0, 1, 61, 65_535]) {
    test(`[17] [18] tune-ok may choose a heartbeat of ${heartbeat}, and open-ok contains no known hosts`, async (t) => {
      const connection = await broker.dial(t);
      await start(connection);
      sendPlain(connection);
      await tune(connection, { heartbeat });
      connection.sendMethod(0, 'connection.open', { virtualHost: '/' });
      const openOk = await connection.expect(0, 'connection.open-ok');
      assert.equal(openOk.text('knownHosts'), '');
    });
  }

  test('[19] a second connection.open closes the connection', async (t) => {
    const connection = await broker.connect(t);
    connection.sendMethod(0, 'connection.open', { virtualHost: '/' });
    await connection.expectClose(
      504,
      'CHANNEL_ERROR - unexpected method in connection state running',
      'connection.open',
    );
  });

  test('[20] connection.close is answered with close-ok; then the client closes the socket, or Warren does after 5 s', async (t) => {
    const connection = await broker.connect(t);
    const askedAt = performance.now();
    connection.sendMethod(0, 'connection.close', { replyCode: 200, replyText: 'bye' });
    await connection.expect(0, 'connection.close-ok');
    await expectEndAfterClose(connection, askedAt);
  });

  test('[21] if the client does not answer connection.close, the socket stays open for a while', async (t) => {
    const connection = await broker.connect(t);
    const askedAt = performance.now();
    connection.sendMethod(0, 'connection.open', { virtualHost: '/' });
    await connection.expect(0, 'connection.close');
    await expectEndAfterClose(connection, askedAt);
  });

  test('[22] update-secret is accepted for password logins, too, and the connection continues', async (t) => {
    const connection = await broker.connect(t);
    connection.sendMethod(0, 'connection.update-secret', { newSecret: 'guest', reason: 'rotation' });
    await connection.expect(0, 'connection.update-secret-ok');
    await connection.openChannel();
  });
});

/** The clock starts before `ask` sends anything, so that a stall of this process cannot shorten the measured time. */
async function expectDroppedAfter3Seconds(connection: RawConnection, ask: () => unknown): Promise<void> {
  const askedAt = performance.now();
  await ask();
  await connection.expectDropped();
  const waitedMs = performance.now() - askedAt;
  assert.ok(waitedMs > 2000, `the socket closed after ${waitedMs} ms, expected about 3,000`);
}

/** An intended difference: RabbitMQ leaves such a socket open, Warren closes it after 5 s. */
async function expectEndAfterClose(connection: RawConnection, askedAt: number): Promise<void> {
  if (broker.kind === 'rabbit') {
    await assert.rejects(connection.expectSocketClosed(7000), /still open/);
    return;
  }
  await connection.expectSocketClosed();
  const waitedMs = performance.now() - askedAt;
  assert.ok(waitedMs > 4000, `the socket closed after ${waitedMs} ms, expected about 5,000`);
}
