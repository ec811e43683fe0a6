/**
 * Two sites of three nodes. The first has jobs with retries and schedules, a stream, a shovel and MQTT devices. It loses a
 * node, and then burns down under load. The test counts what the takeover has lost and repeated, and then brings the old
 * site back as the standby.
 */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import type { ConfirmChannel } from 'amqplib';
import { connect, type MqttClient } from 'mqtt';
import { decodeMessages } from '../../proto/backup/contents.ts';
import { FrameKind, FrameReader } from '../../proto/backup/frames.ts';
import { AddressCache } from '../../proto/entry/address-cache.ts';
import { countOf, drainTexts, fill, numbers, QUORUM } from '../admin/backup/support.ts';
import { planSites, run } from '../plugins/standby/sites.ts';
import { eventually } from '../support/wait-for.ts';
import type { LocalNode } from './support/local-cluster.ts';

const DEVICES = numbers(5);
const HOUR_MS = 3_600_000;
/** An acknowledgement has no answer. It counts as stored this long after it was sent, even on a busy machine. */
const ACK_MS = 5000;
const SHOVEL = { 'src-uri': 'amqp://', 'src-queue': 'intake', 'dest-uri': 'amqp://', 'dest-queue': 'jobs' };

function device({ ports }: LocalNode, id: string, onMessage: (text: string) => void = () => {}) {
  const options = { clientId: `device-${id}`, username: 'guest', password: 'guest', clean: false, reconnectPeriod: 0 };
  const client = connect(`mqtt://127.0.0.1:${ports.mqtt}`, options).on('error', () => {});
  client.on('message', (topic, payload) => onMessage(`${topic} ${payload}`));
  return new Promise<MqttClient>((resolve, reject) => {
    client.once('connect', () => resolve(client)).once('close', () => reject(new Error(`device ${id} was refused`)));
  });
}

/** Publishes numbers one after the other until the channel ends, and returns the time of each confirm. */
function publishForEver(channel: ConfirmChannel, queue: string): Map<string, number> {
  const confirmed = new Map<string, number>();
  const loop = async (): Promise<never> => {
    for (let number = 0; ; number++) {
      await fill(channel, queue, [String(number)]);
      confirmed.set(String(number), Date.now());
    }
  };
  loop().catch(() => {}); // expected when the site is killed
  return confirmed;
}

test('a site burns down under load, the standby takes over, and the old site returns as the standby', async (context) => {
  const [east, west] = await planSites(context, [3, 3]);
  await Promise.all([east.start(), west.start()]);
  await west.control('standby', 'follow');
  const [channel, events, worker] = [
    await east.channel(context),
    await east.channel(context),
    await east.channel(context, east.nodes[1]),
  ];
  const retry = { 'x-delayed-retry-type': 'all', 'x-delayed-retry-min': 200 };
  await worker.assertQueue('jobs', { arguments: { ...QUORUM.arguments, ...retry } });
  await channel.assertQueue('intake', QUORUM);
  await channel.assertQueue('events', { arguments: { 'x-queue-type': 'stream' } });
  const onThird = await east.channel(context, east.nodes[2]);
  await onThird.assertQueue('later', QUORUM);
  const headers = { 'x-opt-delivery-time': Date.now() + HOUR_MS };
  onThird.sendToQueue('later', Buffer.from('scheduled'), { persistent: true, headers });
  await fill(onThird, 'later', ['done', 'ready']);
  await east.control('set_parameter', 'shovel', 'intake', JSON.stringify(SHOVEL));
  const operator = await device(east.node, 'operator');
  for (const id of DEVICES) {
    const client = await device(east.nodes[1]!, id);
    await client.subscribeAsync(`commands/${id}`, { qos: 1 });
    await client.publishAsync(`state/${id}`, 'old', { qos: 1, retain: true });
    await client.publishAsync(`state/${id}`, 'on', { qos: 1, retain: true });
    await client.endAsync();
    await operator.publishAsync(`commands/${id}`, 'reboot', { qos: 1 });
  }
  await operator.endAsync();

  const acknowledged = new Map<string, number>();
  await worker.consume('jobs', (message) => {
    const job = String(message?.content);
    if (message === null || Number(job) % 10 === 0) return; // these jobs run until the end
    if (Number(job) % 3 === 0 && !message.fields.redelivered) return worker.nack(message);
    acknowledged.set(job, Date.now());
    worker.ack(message);
  });
  const [jobs, streamed] = [publishForEver(channel, 'intake'), publishForEver(events, 'events')];
  await west.caughtUp();
  await east.processes[2]!.kill();
  assert.ok(await channel.get('later', { noAck: true }));
  const sinceMs = Date.now();
  await eventually(true, () => acknowledged.values().some((atMs) => atMs > sinceMs + ACK_MS + 2000));
  await west.caughtUp();
  await east.kill();

  const { code, errors } = await run(west.nodes[1]!, ['standby', 'take_over']);
  assert.equal(code, 0, errors);
  const roundMs = Date.parse((await west.status()).takeover!.round_time);
  const onWest = await west.channel(context, west.nodes[2]);
  await fill(onWest, 'intake', ['last']);
  const found: string[] = [];
  await eventually(true, async () => found.push(...(await drainTexts(onWest, 'jobs'))) > 0 && found.includes('last'));
  const lost = [...jobs].filter(([job]) => !found.includes(job) && !acknowledged.has(job));
  const repeated = [...acknowledged].filter(([job]) => found.includes(job));
  context.diagnostic(`of ${jobs.size} jobs, ${lost.length} were lost and ${repeated.length} repeated`);
  assert.deepEqual(
    lost.filter(([, atMs]) => atMs < roundMs),
    [],
  );
  assert.deepEqual(
    repeated.filter(([, atMs]) => atMs < roundMs - ACK_MS),
    [],
  );
  assert.ok(found.includes('0') && !found.includes('1'));

  assert.deepEqual(await drainTexts(onWest, 'later'), ['ready']);
  assert.match(await west.control('peek_messages', 'later'), /scheduled/);
  const replayed: string[] = [];
  const due = [...streamed].filter(([, atMs]) => atMs < roundMs).map(([number]) => `${number} ${number}`);
  await onWest.prefetch(60_000);
  await onWest.consume(
    'events',
    (it) => replayed.push(`${it?.properties.headers?.['x-stream-offset']} ${it?.content}`),
    {
      arguments: { 'x-stream-offset': 'first' },
    },
  );
  await eventually(due, () => replayed.slice(0, due.length));
  for (const id of DEVICES) {
    const texts: string[] = [];
    const client = await device(west.nodes[1]!, id, (text) => texts.push(text));
    await client.subscribeAsync(`state/${id}`);
    await eventually([`commands/${id} reboot`, `state/${id} on`], () => texts.toSorted());
    await client.endAsync();
  }

  await east.start();
  for (const node of east.nodes) assert.equal(await east.admits('guest:guest', node), false);
  await eventually(0, async () => (await run(east.node, ['standby', 'rejoin', join(east.folder, 'unsent')])).code);
  const saved = [...new FrameReader().push(readFileSync(join(east.folder, 'unsent')))]
    .flatMap(({ kind, payload }) => (kind === FrameKind.messages ? decodeMessages(payload, new AddressCache()) : []))
    .map((message) => message.body().toString());
  assert.deepEqual(
    lost.filter(([job]) => !saved.includes(job)),
    [],
    'the file has the lost jobs',
  );
  assert.ok(!saved.includes('0'), 'and not those that the new site has');

  await fill(onWest, 'later', ['new']);
  await east.caughtUp();
  await east.control('standby', 'switch');
  for (const node of west.nodes) assert.equal(await west.admits('guest:guest', node), false);
  assert.equal(await countOf(await east.channel(context), 'later'), 1);
});
