/** A transaction whose message has so many queues that it reaches them over several turns (wide-fanout.ts). */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { AT_ONCE_COUNT_MAX } from '../../node/broker/publishing/wide-fanout.ts';
import { startBroker } from '../support/broker/broker.ts';
import { eventually } from '../support/wait-for.ts';

for (const ending of ['waits for commit-ok', 'disconnects after tx.commit'] as const) {
  test(`a worker with a global prefetch of 1 that ${ending} has its acks and publishes applied`, async (context) => {
    const broker = await startBroker();
    context.after(() => broker.stop());
    const channel = await broker.channel(context);
    const jobs = await channel.declareQueue();
    let results = '';
    for (let i = 0; i <= AT_ONCE_COUNT_MAX; i++) {
      results = await channel.declareQueue({ exclusive: true });
      await channel.bind(results, 'amq.fanout');
    }
    const count = ending === 'waits for commit-ok' ? 5 : 1;
    for (let i = 0; i < count; i++) channel.publish({ routingKey: jobs, body: 'job' });

    const worker = await broker.channel(context);
    await worker.qos(1, { global: true });
    await worker.call('tx.select');
    await worker.consume(jobs);
    await worker.nextDeliveries(1);
    for (let tag = 1; tag <= count; tag++) {
      worker.ack(tag);
      worker.publish({ exchange: 'amq.fanout', body: 'result' });
      worker.send('tx.commit');
      if (tag === count) break;
      const answers = [await worker.connection.next(worker.number), await worker.connection.next(worker.number)];
      assert.deepEqual(answers.map(({ name }) => name).sort(), ['basic.deliver', 'tx.commit-ok']);
    }
    if (ending === 'waits for commit-ok') await worker.expect('tx.commit-ok');
    worker.connection.destroy();

    await eventually(0, async () => (await channel.inspect(jobs)).consumers);
    await eventually(count, async () => (await channel.inspect(results)).messages);
    assert.equal((await channel.inspect(jobs)).messages, 0);
  });
}
