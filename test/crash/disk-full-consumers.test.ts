/**
 * Goal: on a full disk, the consumers of every protocol can connect and take their waiting messages.
 *
 * Method: messages wait for absent consumers, and a ballast file takes all free space. With a reserve, the node can
 * write again after it has deleted that file. A disk that is too small for a reserve accepts no write at all.
 */

import assert from 'node:assert/strict';
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { connect } from 'amqplib';
import { take } from '../clustered/support/local-cluster.ts';
import {
  connect5,
  persistent,
  publishAll,
  receiveTexts,
  subscriberOf,
  willOf,
} from '../plugins/mqtt/support/sessions.ts';
import { WarrenProcess } from '../support/broker/warren-process.ts';
import { RawStompClient } from '../support/stomp/client.ts';
import { builtSettings, HAS_STOMP } from '../support/stomp/presence.ts';
import { waitFor } from '../support/wait-for.ts';
import { mountDisk, reasonNotToMount, reserveMade } from './small-disk.ts';

const TEXTS = Array.from({ length: 50 }, (_, i) => `message ${i}`);
const SETTINGS = builtSettings({
  'disk_free_limit.absolute': '1',
  'mqtt.listeners.tcp.default': '0',
  'stomp.listeners.tcp.default': '0',
});
const DURABLE = { destination: '/topic/t', id: 's', durable: 'true', 'auto-delete': 'false', 'x-queue-name': 'stomp' };
/** This will makes the record of a session too large for the rest of a page of the file system. */
const LARGE_WILL = willOf('will', 'w'.repeat(10_000));

for (const { name, diskMib, hasReserve } of [
  { name: 'with a reserve', diskMib: 130, hasReserve: true },
  { name: 'without a reserve', diskMib: 60, hasReserve: false },
]) {
  test(`on a full disk ${name}, consumers of MQTT, STOMP and AMQP get their messages`, {
    skip: reasonNotToMount(),
  }, async (t) => {
    const disk = mountDisk(t, diskMib, 0);
    const node = await WarrenProcess.start({ dataDir: join(disk, 'data'), settings: SETTINGS });
    t.after(() => node.kill());
    const { mqtt, stomp, amqp } = node.ready.ports;
    const model = await connect(`amqp://127.0.0.1:${amqp}`);
    model.on('error', () => {}); // expected when the test kills the node
    const channel = await model.createConfirmChannel();
    const declare = async (queue: string) => {
      await channel.assertQueue(queue);
      await channel.bindQueue(queue, 'amq.topic', 't');
    };
    await declare('amqp');
    await declare('stomp');
    await (await subscriberOf(mqtt, 't', persistent('absent'))).disconnect();
    await (await subscriberOf(mqtt, 'will', persistent('watcher'))).disconnect();
    await publishAll(mqtt, 't', ...TEXTS);
    if (hasReserve) await reserveMade(join(disk, 'data', 'reserve'));
    assert.throws(() => writeFileSync(join(disk, 'ballast'), Buffer.alloc(diskMib * 1024 * 1024)), /ENOSPC/);

    // The write of the first CONNECT finds the disk full. The second CONNECT meets a node that knows it.
    for (const isLast of [false, true]) {
      const client = await connect5(mqtt, { ...persistent('absent'), will: LARGE_WILL });
      assert.equal(client.connack.sessionPresent, true);
      if (isLast) {
        assert.equal(await client.subscribe('t', 1), 1);
        assert.deepEqual(await receiveTexts(client, TEXTS.length), TEXTS);
      }
      await client.disconnect();
      await waitFor(() => node.output.includes('the disk is full'));
    }
    await declare('amqp');
    assert.equal((await take(channel, 'amqp', TEXTS.length)).length, TEXTS.length);
    if (HAS_STOMP) {
      const stompClient = await RawStompClient.connect(stomp);
      await stompClient.request('SUBSCRIBE', DURABLE);
      assert.deepEqual(await stompClient.bodies(TEXTS.length), TEXTS);
    }
    if (hasReserve) await channel.deleteQueue('amqp');

    rmSync(join(disk, 'ballast'));
    if (hasReserve) {
      const watcher = await connect5(mqtt, persistent('watcher'));
      await publishAll(mqtt, 'will', 'no will');
      assert.deepEqual(await receiveTexts(watcher, 1), ['no will']);
    }
  });
}
