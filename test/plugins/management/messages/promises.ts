/**
 * What an operator's action promises, while a publisher keeps running. The same cases run on one node, and through a node
 * that does not lead the queues.
 */

import assert from 'node:assert/strict';
import type { TestContext } from 'node:test';
import type { GetMessage } from 'amqplib';
import { type ConfirmChannel, connect } from 'amqplib';
import { eventually } from '../../../support/wait-for.ts';
import type { ApiClient } from '../support/api.ts';
import { endOf, fill, type Json, messagesPath, numbers, peekTexts, transfer } from './support.ts';

export interface Scene {
  readonly api: ApiClient;
  /** Gets the repetition of a request. */
  readonly otherApi: ApiClient;
  /** Declares the queues and publishes. */
  readonly channel: ConfirmChannel;
  readonly amqpUrl: string;
}

const LATE = 'late';

export async function testPromises(context: TestContext, { api, otherApi, channel, amqpUrl }: Scene): Promise<void> {
  const early = async (queue: string) => (await peekTexts(api, queue)).filter((text) => text !== LATE);
  const declare = async (queue: string, count: number, values: object = {}): Promise<void> => {
    await channel.assertQueue(queue, { arguments: values });
    await fill(channel, queue, numbers(count));
    await eventually(200, async () => (await api.request('GET', messagesPath(queue))).status);
  };
  /** Runs `act` after the first message of a publisher. Returns the number of its confirmed messages. */
  const whilePublishing = async (queue: string, act: () => Promise<void>): Promise<number> => {
    let count = 0;
    let isRunning = true;
    const publish = () =>
      new Promise<void>((resolve) =>
        channel.sendToQueue(queue, Buffer.from(LATE), { persistent: true }, (error) => {
          if (error === null) count++;
          resolve();
        }),
      );
    await publish();
    const publishing = (async () => {
      while (isRunning) await publish();
    })();
    await act().finally(() => (isRunning = false));
    await publishing;
    return count;
  };

  await context.test('a purge or a deletion is refused if it would destroy more than was counted', async () => {
    await declare('counted', 5);
    const late = await whilePublishing('counted', async () => {
      for (const path of ['queues/%2F/counted/contents', 'queues/%2F/counted', 'vhosts/%2F']) {
        const { status, json } = await api.request('DELETE', `/api/${path}?max-messages=5`);
        assert.deepEqual([status, json.error], [412, 'changed'], path);
        assert.equal((await api.request('DELETE', `/api/${path}?max-messages=-1`)).status, 400);
      }
    });
    assert.equal((await channel.checkQueue('counted')).messageCount, 5 + late);
    await api.ok('DELETE', `/api/queues/%2F/counted/contents?max-messages=${5 + late}`);
    await api.ok('DELETE', '/api/queues/%2F/counted?max-messages=0');
  });

  await context.test(
    'a deletion of counted messages leaves the later ones, even if the counted ones are gone',
    async () => {
      await declare('marked', 10);
      const { matched, until } = await transfer(api, 'delete', 'marked', { count: 1000, dry_run: true });
      assert.equal(matched, 10);
      const late = await whilePublishing('marked', async () => {
        for (const _ of numbers(7)) await channel.get('marked', { noAck: true });
        assert.equal((await transfer(api, 'delete', 'marked', { count: matched, until })).removed, 3);
      });
      assert.deepEqual(await peekTexts(api, 'marked'), Array(late).fill(LATE));
      await channel.deleteQueue('marked');
      await declare('marked', 1);
      const refused = async () =>
        (await api.request('POST', `${messagesPath('marked')}/delete`, { count: 1, until })).text;
      assert.match(await refused(), /count again/);
    },
  );

  await context.test('"only the first" names its messages, even if consumers take or return others', async () => {
    await declare('first', 8, { 'x-max-priority': 5 });
    const held = await channel.get('first');
    await fill(channel, 'first', ['urgent'], () => ({ priority: 5 }));
    const { until } = await transfer(api, 'delete', 'first', { count: 3, dry_run: true });
    for (const _ of ['urgent', '1']) await channel.get('first', { noAck: true });
    channel.nack(held as GetMessage);
    await eventually(7, async () => (await early('first')).length);
    assert.equal((await transfer(api, 'delete', 'first', { count: 3, until })).removed, 1);
    assert.deepEqual(await early('first'), ['0', '3', '4', '5', '6', '7']);
  });

  await context.test(
    'a deletion takes the counted jobs that have failed since, and names those that are running',
    async () => {
      for (const [index, selection] of [{ filter: { body: 'job' } }, { count: 1000 }].entries()) {
        const queue = `running${index}`;
        await channel.assertQueue(queue, { arguments: { 'x-message-group-by': 'header:group' } });
        await fill(channel, queue, Array(600).fill('job'), (i) => ({ headers: { group: `${Math.floor(i / 3)}` } }));
        const held: GetMessage[] = [];
        for (const _ of numbers(10)) held.push((await channel.get(queue)) as GetMessage);
        const { matched, reason: note, until } = await transfer(api, 'delete', queue, { ...selection, dry_run: true });
        assert.deepEqual(
          [matched, note],
          [600, 'the count includes 10 unacknowledged messages. Such a message is taken only if it returns'],
        );
        await fill(channel, queue, ['a later job']);
        for (const message of held.slice(3)) channel.nack(message);
        channel.ack(held[0]!);
        await eventually(598, async () => (await channel.checkQueue(queue)).messageCount);
        const { state, removed, reason } = await transfer(api, 'delete', queue, { ...selection, until });
        const left = 'clients still hold 2 unacknowledged messages, and 1 message had left the queue';
        assert.deepEqual([state, removed, reason, await early(queue)], ['finished', 597, left, ['a later job']]);
      }
    },
  );

  await context.test('a deletion finds a selected job that has become due, or was requeued at the tail', async () => {
    await declare('moved', 1, { 'x-queue-type': 'quorum' });
    await fill(channel, 'moved', ['job'], () => ({ headers: { 'x-opt-delivery-time': Date.now() + 1000 } }));
    const ids = (await api.ok('GET', messagesPath('moved'))).items.map(({ id }: Json) => id);
    const { matched, until } = await transfer(api, 'delete', 'moved', { ids, dry_run: true });
    channel.nack((await channel.get('moved')) as GetMessage);
    await fill(channel, 'moved', [LATE]);
    await eventually([3, false, true], async () => {
      const items: Json[] = (await api.ok('GET', messagesPath('moved'))).items;
      return [items.length, items.some((it) => it.scheduled), items.some((it) => it.redelivered)];
    });
    const { removed } = await transfer(api, 'delete', 'moved', { ids, count: matched, until });
    assert.deepEqual([removed, await peekTexts(api, 'moved')], [2, [LATE]]);
  });

  await context.test('a purge takes the counted messages while a publisher runs', async () => {
    for (const type of ['classic', 'quorum']) {
      const path = `queues/%2F/busy.${type}/contents`;
      await declare(`busy.${type}`, 600, { 'x-queue-type': type });
      let counted = 0;
      const late = await whilePublishing(`busy.${type}`, async () => {
        const { until, dropped_messages: count } = await otherApi.ok('GET', `/api/preview/${path}?delete=true`);
        counted = count;
        await fill(channel, `busy.${type}`, ['after']);
        await api.ok('DELETE', `/api/${path}?until=${until}&max-messages=${count}`);
      });
      assert.deepEqual(await early(`busy.${type}`), ['after']);
      assert.equal((await channel.checkQueue(`busy.${type}`)).messageCount, 600 + late + 1 - counted);
    }
  });

  await context.test('a purge takes more than its preview has counted only if the request allows that', async () => {
    const path = 'queues/%2F/returned/contents';
    await declare('returned', 2);
    const held = await channel.get('returned');
    const { until, effects } = await otherApi.ok('GET', `/api/preview/${path}?delete=true`);
    assert.equal(effects[0].sentence, '1 unacknowledged message will remain, unless it returns first.');
    channel.nack(held as GetMessage);
    await eventually(['0', '1'], () => early('returned'));
    const statusOf = async (query: string) => (await api.request('DELETE', `/api/${path}?${query}`)).status;
    assert.equal(await statusOf(`until=${until}`), 412);
    await fill(channel, 'returned', [LATE]);
    assert.equal(await statusOf(`until=${until}`), 412);
    for (const other of ['', '0123456789abcdef', '1-0-2_2.ab.0.0', '99999999999999'])
      assert.ok((await statusOf(`until=${other}`)) >= 400, other);
    assert.equal(await statusOf(`until=${until}&max-messages=2`), 204);
    assert.deepEqual(await peekTexts(api, 'returned'), [LATE]);
  });

  await context.test('the mark of a preview guards the deletion of each type of queue', async () => {
    for (const type of ['classic', 'quorum', 'stream']) {
      const path = `queues/%2F/marked.${type}`;
      const untilNow = async () => (await otherApi.ok('GET', `/api/preview/${path}?delete=true`)).until;
      await declare(`marked.${type}`, 2, { 'x-queue-type': type });
      const outdated = await untilNow();
      await fill(channel, `marked.${type}`, [LATE]);
      assert.equal((await api.request('DELETE', `/api/${path}?until=${outdated}`)).status, 412);
      const { status, headers } = await api.request('DELETE', `/api/${path}?until=${await untilNow()}&max-messages=3`);
      assert.equal(status, 204);
      assert.match(headers.get('x-message-count')!, /^(3|unknown)$/);
      assert.equal((await api.request('GET', `/api/${path}`)).status, 404);
    }
  });

  await context.test('a move stops when its target is full, and the rest stays in the source', async () => {
    for (const [index, limit] of [
      { 'x-max-length': 10 },
      { 'x-max-length-bytes': 10 },
      { 'x-max-length': 10, 'x-queue-type': 'quorum' },
      { 'x-max-length': 10, 'x-overflow': 'reject-publish' },
    ].entries()) {
      const [source, target] = [`many${index}`, `small${index}`];
      await declare(source, 100);
      await declare(target, 3, limit);
      await whilePublishing(source, async () => {
        const { state, reason, published, removed } = await transfer(api, 'move', source, {
          target: { queue: target },
        });
        assert.deepEqual([state, reason, published, removed], ['failed', `queue '${target}' is full`, 7, 7]);
      });
      assert.deepEqual(await early(target), [...numbers(3), ...numbers(7)]);
      assert.deepEqual(await early(source), numbers(100).slice(7));
    }
  });

  await context.test('a return to a full queue changes nothing', async () => {
    for (const overflow of ['drop-head', 'reject-publish-dlx']) {
      const dead = `${overflow}.dead`;
      const deadLetters = { 'x-dead-letter-exchange': '', 'x-dead-letter-routing-key': dead };
      await declare(dead, 0);
      await declare(overflow, 0, { 'x-max-length': 2, 'x-overflow': overflow, ...deadLetters });
      await fill(channel, overflow, numbers(12)).catch(() => {}); // expected: a full queue nacks
      await eventually(10, async () => (await early(dead)).length);
      const before = [await early(overflow), await early(dead)];
      await whilePublishing(dead, async () => {
        assert.equal((await transfer(api, 'move', dead, { target: { origin: true } })).published, 0);
      });
      assert.deepEqual([await early(overflow), await early(dead)], before);
    }
  });

  await context.test(
    'the result says what each queue of an exchange got, also if a publisher takes its room',
    async () => {
      await declare('fan', 0);
      await declare('fan.all', 0);
      const deadLetters = { 'x-dead-letter-exchange': '', 'x-dead-letter-routing-key': 'fan' };
      await declare('fan.small', 0, { 'x-max-length': 50, 'x-overflow': 'reject-publish-dlx', ...deadLetters });
      for (const queue of ['fan.all', 'fan.small']) await channel.bindQueue(queue, 'amq.fanout', '');
      await eventually(2, async () => (await api.ok('GET', '/api/exchanges/%2F/amq.fanout/bindings/source')).length);
      await fill(channel, 'fan', numbers(100));
      let status = { published: 0, targets: [] };
      await whilePublishing('fan.small', async () => {
        status = await transfer(api, 'move', 'fan', { target: { exchange: 'amq.fanout' }, count: 100 });
      });
      const got = async (queue: string) => ({ queue, published: (await early(queue)).length });
      const targets = [await got('fan.all'), await got('fan.small')];
      const served = (list: typeof targets) => new Set(list.filter(({ published }) => published > 0));
      assert.deepEqual(served(status.targets), served(targets));
      assert.equal(targets[1]!.published, status.published);
      assert.deepEqual(await early('fan'), numbers(100).slice(status.published));
    },
  );

  await context.test('a request that is sent again runs once', async () => {
    await declare('once', 10);
    await declare('once.target', 0);
    const path = `${messagesPath('once')}/move`;
    const body = { target: { queue: 'once.target' }, count: 3, request_id: 'a' };
    await whilePublishing('once', async () => {
      const [first, second] = await Promise.all([api.ok('POST', path, body), api.ok('POST', path, body)]);
      const ended = await endOf(api, first);
      assert.deepEqual([second.id, await otherApi.ok('POST', path, body)], [first.id, ended]);
      assert.match((await api.request('POST', path, { ...body, count: 4 })).json.reason, /with other values/);
    });
    assert.deepEqual([await early('once.target'), await early('once')], [numbers(3), numbers(10).slice(3)]);
  });

  await context.test('messages at their delivery limit return when an operator closes their connection', async () => {
    await declare('limited', 10, { 'x-queue-type': 'quorum', 'x-delivery-limit': 0 });
    for (const close of ['connections/username/worker', 'users/worker']) {
      await api.ok('PUT', '/api/users/worker', { password: 'secret', tags: 'management' });
      await api.ok('PUT', '/api/permissions/%2F/worker', { configure: '', read: '.*', write: '' });
      const worker = otherApi.as('worker', 'secret');
      await eventually(200, async () => (await worker.request('GET', messagesPath('limited'))).status);
      const connection = await connect(amqpUrl.replace(/\/\/(.*@)?/, '//worker:secret@'));
      connection.on('error', () => {});
      const consumer = await connection.createChannel();
      let heldCount = 0;
      await consumer.prefetch(10);
      await consumer.consume('limited', () => heldCount++);
      await eventually(10, async () => heldCount);
      const { effects } = await api.ok('GET', '/api/preview/permissions/%2F/worker?delete=true');
      assert.match(effects[0].sentence, /^Closes 1 consumer: .* 1 queue: 'limited'/);
      await whilePublishing('limited', async () => {
        await api.ok('DELETE', `/api/${close}`);
        await eventually(numbers(10), () => early('limited'));
      });
    }
  });
}
