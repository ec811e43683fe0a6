/** The effects on clients of the commands for alarms, listeners, connections, signing keys and events. */

import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createConnection, createServer } from 'node:net';
import { after, test } from 'node:test';
import { type ChannelModel, connect } from 'amqplib';
import { event } from '../../../node/plugins/events/event.ts';
import type { EventObserver } from '../../../node/plugins/events/event-exchange.ts';
import { EventTail } from '../../../node/plugins/events/event-tail.ts';
import { TestSigner } from '../../access/support/tokens.ts';
import { HAS_STOMP } from '../../support/stomp/presence.ts';
import { eventually } from '../../support/wait-for.ts';
import { startControlledNode } from '../support/real-node.ts';

const { node, control } = await startControlledNode({ ...new TestSigner().settings, 'auth_backends.2': 'internal' });
after(() => node.stop());

async function client(vhost = ''): Promise<ChannelModel> {
  return (await connect(`amqp://127.0.0.1:${node.ports.amqp}/${vhost}`)).on('error', () => {}); // commands close it
}

test('a changed limit raises and clears its alarm', async () => {
  for (const [line, alarm] of [
    ['set_vm_memory_high_watermark 0', 'Memory'],
    ['set_vm_memory_high_watermark absolute 4GB', null],
    ['set_disk_free_limit 900000GB', 'Free disk space'],
    ['deactivate_free_disk_space_monitoring', null],
    ['activate_free_disk_space_monitoring', 'Free disk space'],
    ['set_disk_free_limit 1MB', null],
  ] as const) {
    assert.equal((await control(line)).code, 0, line);
    const { code, err } = await control('check_alarms');
    assert.deepEqual([code, err], alarm === null ? [0, ''] : [69, `${alarm} alarm on node ${node.name}\n`], line);
  }
});

test('suspended listeners keep their connections, and resume once their port is free', async () => {
  const connected = await client();
  await control('suspend_listeners');
  await assert.rejects(client(), /ECONNREFUSED/);
  for (const port of [node.ports.mqtt!, ...(HAS_STOMP ? [node.ports.stomp!] : [])]) {
    await assert.rejects(once(createConnection(port, '127.0.0.1'), 'connect'), /ECONNREFUSED/);
  }
  await connected.createChannel();
  const other = createServer().listen(node.ports.amqp!, '127.0.0.1');
  await once(other, 'listening');
  const { err } = await control('resume_listeners');
  other.close();
  assert.match(err, /taken by another program/);
  assert.equal((await control('resume_listeners')).code, 0);
  await (await client()).close();
  await connected.close();
});

test('only the selected connections are closed', async () => {
  await control('add_vhost v');
  await control('set_permissions_globally guest .* .* .*');
  for (const vhost of ['', 'v', 'v']) await client(vhost);
  for (const [line, left] of [
    ['close_all_user_connections other bye', '/\nv\nv\n'],
    ['close_all_connections -p v --limit 1 bye', '/\nv\n'],
    ['close_all_connections bye', 'v\n'],
    ['close_all_user_connections guest bye', ''],
  ] as const) {
    await control(line);
    await eventually(left, async () => (await control('-s list_connections vhost')).out);
  }
});

test('a token is accepted after its signing key was added', async () => {
  const signer = new TestSigner('second');
  const login = `authenticate_user anna ${await signer.sign()}`;
  assert.equal((await control(login)).code, 65);
  await control('add_signing_key second --pem-file key.pem', { files: { 'key.pem': signer.pem } });
  assert.equal((await control(login)).code, 0);
});

test('consume_event_stream prints the matching events without the event exchange', async () => {
  await eventually(['connection_closed'], async () => {
    let isOver = false;
    const reading = control('consume_event_stream -d 1 --pattern connection_cl').finally(() => {
      isOver = true;
    });
    while (!isOver) await (await client()).close();
    const lines = (await reading).out.split('\n').slice(0, -1);
    return [...new Set(lines.map((line) => JSON.parse(line).event))];
  });
});

test('a slow reader of events learns how many it lost', () => {
  const observers: (EventObserver | null)[] = [];
  const tail = new EventTail((observer) => void observers.push(observer));
  const { cursor } = tail.read(0);
  for (let i = 0; i < 100; i++) observers[0]!(event('queue.created', { name: 'q'.repeat(10_000) }), i);
  const page = tail.read(cursor);
  assert.deepEqual([page.events.length, page.lostCount, tail.read(page.cursor).events], [24, 76, []]);
});
