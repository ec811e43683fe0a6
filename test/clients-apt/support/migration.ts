/** Starts a node of Warren that migrates from a real RabbitMQ, and fills the queues of both. */
import assert from 'node:assert/strict';
import type { TestContext } from 'node:test';
import { type ConfirmChannel, connect } from 'amqplib';
import type { Ending } from '../../../node/plugins/migration/ending.ts';
import { bodies, control, publish } from '../../clustered/support/local-cluster.ts';
import { ApiClient } from '../../plugins/management/support/api.ts';
import { WarrenProcess } from '../../support/broker/warren-process.ts';
import { temporaryFolder } from '../../support/temporary-folder.ts';

export async function using<Result>(port: number, use: (channel: ConfirmChannel) => Promise<Result>): Promise<Result> {
  const model = await connect(`amqp://127.0.0.1:${port}`);
  return use(await model.createConfirmChannel()).finally(() => model.close());
}

export function fill(port: number, queue: string, count: number, options = {}): Promise<unknown> {
  return using(port, (it) => it.assertQueue(queue, options).then(() => publish(it, queue, bodies(count))));
}

export async function migrationFrom(context: TestContext, managementPort: number, ...flags: string[]) {
  const warren = await WarrenProcess.start({ dataDir: temporaryFolder('evidence') });
  context.after(() => warren.stop());
  const api = new ApiClient(warren.ready.ports.management);
  const migrate = (...words: string[]) => control(warren.ready, 'migrate', ...words);
  await migrate('start', `http://guest:guest@127.0.0.1:${managementPort}`, ...flags);
  return {
    api,
    migrate,
    amqpPort: warren.ready.ports.amqp,
    /** Repeats `finish`, which must not end, until its answer has all these texts. */
    async finishUntil(...texts: RegExp[]): Promise<Ending> {
      for (;;) {
        const ending: Ending = await api.ok('POST', '/api/operations/migration_step', { step: 'finish' });
        assert.equal(ending.state, 'running');
        if (texts.every((text) => text.test(JSON.stringify(ending)))) return ending;
        context.signal.throwIfAborted();
      }
    },
    held: async () => (await api.ok('GET', '/api/migration')).vhosts[0].held,
    distinct: (queue: string) =>
      using(warren.ready.ports.amqp, async (channel) => {
        const { messageCount } = await channel.checkQueue(queue);
        const texts: string[] = [];
        await new Promise((resolve) => {
          void channel.consume(queue, (it) => texts.push(String(it!.content)) === messageCount && resolve(null), {
            noAck: true,
          });
        });
        return new Set(texts).size;
      }),
  };
}
