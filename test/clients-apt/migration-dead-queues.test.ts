/** A migration passes a queue that RabbitMQ lists, although it refuses messages and answers no declaration. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { bodies, publish } from '../clustered/support/local-cluster.ts';
import { RabbitControl, type RabbitNode } from '../support/broker/rabbit.ts';
import { startRabbitCluster } from '../support/broker/rabbit-cluster.ts';
import { migrationFrom, using } from './support/migration.ts';

const LONG = { timeout: 120_000 };
const RESULTS = { durable: false, autoDelete: true };

/** Gives a queue the state in which RabbitMQ 3.13 can leave it after a crash: it is listed, but has no process. */
async function loseProcessOf(rabbit: RabbitNode, queue: string): Promise<void> {
  const name = `rabbit_misc:r(<<"/">>, queue, <<"${queue}">>)`;
  const change = 'fun(Queue) -> amqqueue:set_pid(Queue, spawn(fun() -> ok end)) end';
  await new RabbitControl(rabbit.folder).call('eval', `rabbit_amqqueue:update(${name}, ${change}).`);
}

test('an auto-delete queue without a process is not copied, and the others move', LONG, async (context) => {
  const { node, ports } = (await startRabbitCluster(context, 1))[0]!;
  await using(ports.amqp, async (channel) => {
    for (const queue of ['dead', 'alive']) await channel.assertQueue(queue, RESULTS);
    await publish(channel, 'alive', bodies(3));
  });
  const { migrate, amqpPort } = await migrationFrom(context, ports.management);
  await loseProcessOf(node, 'dead');
  await migrate('finish');
  await using(amqpPort, async (channel) => {
    assert.equal((await channel.checkQueue('alive')).messageCount, 3);
    await assert.rejects(channel.on('error', () => {}).checkQueue('dead'), /NOT_FOUND/);
  });
});

test('on the way back, an auto-delete queue without a process is replaced, with its binding', LONG, async (context) => {
  const { node, ports } = (await startRabbitCluster(context, 1))[0]!;
  const bindAndFill = (port: number, queue: string, count: number) =>
    using(port, async (channel) => {
      await channel.assertQueue(queue, RESULTS);
      await channel.bindQueue(queue, 'amq.direct', 'result');
      await publish(channel, queue, bodies(count));
    });
  await bindAndFill(ports.amqp, 'replaced', 0);
  const { migrate, amqpPort } = await migrationFrom(context, ports.management);
  await migrate('finish', '-p', '/');
  for (const queue of ['replaced', 'kept']) await bindAndFill(amqpPort, queue, 3);
  await bindAndFill(ports.amqp, 'kept', 2);
  await loseProcessOf(node, 'replaced');
  await migrate('abort');
  await using(ports.amqp, async (channel) => {
    channel.publish('amq.direct', 'result', Buffer.from('routed'));
    await channel.waitForConfirms();
    assert.equal((await channel.deleteQueue('replaced')).messageCount, 4);
    assert.equal((await channel.deleteQueue('kept')).messageCount, 6);
  });
});
