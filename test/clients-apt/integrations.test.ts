/**
 * PostgreSQL, InfluxDB, mail and delayed messages on three nodes. The owner of each task is killed while messages are
 * under way. Everything continues, and no confirmed message is lost.
 */
import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import type { ConfirmChannel, Options } from 'amqplib';
import { clientOf, control, LocalCluster, type LocalNode } from '../clustered/support/local-cluster.ts';
import { auth, configOf, SmtpClient, startRelay } from '../plugins/email/support.ts';
import { ApiClient } from '../plugins/management/support/api.ts';
import { eventually, waitFor } from '../support/wait-for.ts';
import { Influxd } from './support/influxd.ts';
import { Postgres } from './support/postgres.ts';

const KINDS = ['x-pgsql-listen', 'x-influxdb-storage', 'email', 'x-delayed-message'];
const QUEUES = ['orders', 'due', 'inbox', 'out'];
const TABLE = `CREATE TABLE orders (id text);
  CREATE FUNCTION announce() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN PERFORM pg_notify('orders', NEW.id); RETURN NEW; END $$;
  CREATE TRIGGER announce AFTER INSERT ON orders FOR EACH ROW EXECUTE FUNCTION announce()`;

interface TaskRow {
  readonly kind: string;
  readonly node: string | null;
  readonly state: string;
  readonly gauges: { readonly channels?: number };
}

/** Waits until all tasks work on the nodes that `node` can reach. */
async function runningTasks(node: LocalNode): Promise<readonly TaskRow[]> {
  let rows: readonly TaskRow[] = [];
  await eventually(KINDS.length, async () => {
    rows = (await new ApiClient(node.ports.management).request('GET', '/api/tasks')).json;
    return rows.filter(({ state, gauges }) => state === 'running' && gauges.channels !== 0).length;
  });
  return rows;
}

async function declare(channel: ConfirmChannel): Promise<void> {
  for (const queue of QUEUES) await channel.assertQueue(queue, { arguments: { 'x-queue-type': 'quorum' } });
  await channel.assertExchange('pg', 'x-pgsql-listen');
  await channel.assertExchange('influx', 'x-influxdb-storage');
  await channel.assertExchange('later', 'x-delayed-message', { arguments: { 'x-delayed-type': 'fanout' } });
  await channel.bindQueue('orders', 'pg', 'orders');
  await channel.bindQueue('due', 'later', '');
  for (const queue of ['inbox', 'out']) await channel.bindQueue(queue, 'amq.topic', '#');
}

/** Sends points, delayed messages and mails through one node, and records the ids of those that are confirmed. */
class Traffic {
  readonly confirmed = { points: [] as string[], delayed: [] as string[], mails: [] as string[] };
  isSending = false;
  private lastId = 0;

  async send(t: TestContext, node: LocalNode): Promise<void> {
    this.isSending = true;
    const { channel } = await clientOf(t, node);
    const port = Number(/port: (\d+), protocol: smtp\b/.exec(await control(node, 'listeners'))?.[1]);
    const smtp = await SmtpClient.after(t, port, auth());
    const publish = (exchange: string, body: string, options: Options.Publish) =>
      new Promise((resolve) =>
        channel.publish(exchange, 'sample', Buffer.from(body), options, (nack) => resolve(!nack)),
      );
    while (this.isSending) {
      const id = String(++this.lastId);
      const [isPoint, isDelayed, code] = await Promise.all([
        publish('influx', JSON.stringify({ id }), { contentType: 'application/json', timestamp: 86_400 }),
        publish('later', id, { headers: { 'x-delay': 1 + ((this.lastId * 997) % 4000) } }),
        smtp.send(`Subject: ${id}`, [`${id}@example.com`]),
      ]);
      if (isPoint) this.confirmed.points.push(id);
      if (isDelayed) this.confirmed.delayed.push(id);
      if (code === 250) this.confirmed.mails.push(id);
    }
  }

  progress(): Promise<void> {
    const goals = Object.values(this.confirmed).map((ids) => [ids, ids.length + 50] as const);
    return waitFor(() => goals.every(([ids, count]) => ids.length >= count));
  }
}

test('databases, mail and delayed messages continue when the owner of each task is killed', async (t) => {
  const [postgres, influxd, relay] = [new Postgres(), new Influxd(), await startRelay(t)];
  const cluster = new LocalCluster(t);
  t.after(() => Promise.all([postgres.stop(), influxd.stop()]));
  await Promise.all([postgres.start(), influxd.start()]);
  await postgres.query(TABLE);
  const flags = Object.entries({
    ...configOf(relay.keys),
    'plugins.pgsql_listen_exchange.host': postgres.host,
    'plugins.pgsql_listen_exchange.port': postgres.port,
    'plugins.pgsql_listen_exchange.password': postgres.password,
    'plugins.influxdb_storage_exchange.host': influxd.host,
    'plugins.influxdb_storage_exchange.port': influxd.port,
    'plugins.influxdb_storage_exchange.dbname': influxd.database,
  }).map(([key, value]) => `--set=${key}=${value}`);
  let nodes = await cluster.start(...flags);
  await declare((await clientOf(t, nodes[0]!)).channel);

  const traffic = new Traffic();
  const rows: string[] = [];
  const insert = async (node: LocalNode, id: string): Promise<void> => {
    const { channel } = await clientOf(t, node);
    await postgres.query('INSERT INTO orders VALUES ($1)', [id]);
    await eventually(rows.push(id), async () => (await channel.checkQueue('orders')).messageCount);
  };
  for (const kind of KINDS) {
    const task = (await runningTasks(nodes[0]!)).find((row) => row.kind === kind)!;
    const owner = nodes.find(({ nodeName }) => nodeName === task.node)!;
    const other = nodes.find((node) => node !== owner)!;
    const sending = traffic.send(t, other);
    await Promise.all([insert(other, `before ${kind}`), traffic.progress()]);
    await eventually(true, () => control(owner, 'check_if_node_is_quorum_critical').then(() => true, String));
    process.kill(owner.pid, 'SIGKILL');
    const killedAtMs = performance.now();
    await eventually(false, async () => (await runningTasks(other)).some(({ node }) => node === owner.nodeName));
    t.diagnostic(`${kind} ran again after ${Math.round(performance.now() - killedAtMs)} ms`);
    await Promise.all([insert(other, `after ${kind}`), traffic.progress()]);
    traffic.isSending = false;
    await sending;
    nodes = [other, ...nodes.filter((node) => node !== owner && node !== other), await cluster.restarted(owner)];
  }

  const { channel } = await clientOf(t, nodes[0]!);
  const [orders, due, inbox] = QUEUES.slice(0, 3).map((queue) => {
    const ids: string[] = [];
    void channel.consume(queue, (message) => ids.push(message!.properties.headers?.Subject ?? `${message!.content}`));
    return ids;
  });
  const { points, delayed, mails } = traffic.confirmed;
  const stored = async () => (await influxd.query('SELECT id FROM sample')).map(({ id }) => id);
  const missing = (ids: readonly string[], found: readonly unknown[]) => ids.filter((id) => !found.includes(id));
  await eventually(rows, () => orders);
  await eventually([], async () => missing(points, await stored()));
  await eventually([], () => missing(delayed, due!));
  await eventually([], () => missing(mails, inbox!));
  await eventually([], () =>
    missing(
      mails,
      relay.mails.map(({ to }) => to.split('@')[0]),
    ),
  );
  for (const ids of [await stored(), due!]) assert.equal(new Set(ids).size, ids.length, 'expected no duplicates');
  t.diagnostic(`confirmed: ${points.length} points, ${delayed.length} delayed messages, ${mails.length} mails`);
});
