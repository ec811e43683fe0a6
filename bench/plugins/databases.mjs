// Measures one node with PostgreSQL and InfluxDB from apt: notifications until a consumer has them, and confirmed JSON
// messages until InfluxDB has them.
import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from 'amqplib';
import { Influxd } from '../../dist/test/clients-apt/support/influxd.js';
import { Postgres } from '../../dist/test/clients-apt/support/postgres.js';
import { WarrenNode } from '../support/broker-node.mjs';
import { markdownTable, number } from '../support/figures.mjs';
import * as option from '../support/option-table.mjs';
import { findFreePort } from '../support/serving.mjs';
import { Workshop } from '../support/workshop.mjs';

const { count } = option.read('node bench/plugins/databases.mjs [options]', {
  count: option.whole(300_000, 'messages for each database'),
});
const batch = 10_000;
const workshop = new Workshop();
const [postgres, influxd, apiPort] = [new Postgres(), new Influxd(), await findFreePort()];
try {
  await Promise.all([postgres.start(), influxd.start()]);
  const node = new WarrenNode(workshop);
  node.settings = [
    `management.tcp.port=${apiPort}`,
    ...['host', 'port', 'password'].map((key) => `plugins.pgsql_listen_exchange.${key}=${postgres[key]}`),
    ...['host', 'port'].map((key) => `plugins.influxdb_storage_exchange.${key}=${influxd[key]}`),
    `plugins.influxdb_storage_exchange.dbname=${influxd.database}`,
  ];
  await node.start();
  const model = await connect(`amqp://127.0.0.1:${node.port}`, { noDelay: true });
  const channel = await model.createConfirmChannel();
  console.log(markdownTable(['databases', 'result'], [await notifications(channel), await points(channel)]));
  await model.close();
} finally {
  await Promise.all([postgres.stop(), influxd.stop()]);
  workshop.close();
}

async function notifications(channel) {
  await channel.assertExchange('pg', 'x-pgsql-listen');
  await channel.assertQueue('orders');
  await channel.bindQueue('orders', 'pg', 'orders', { delivery_mode: 2 });
  let received = 0;
  await channel.consume('orders', () => received++, { noAck: true });
  await until('pg', ({ gauges }) => gauges.channels === 1);
  const startMs = performance.now();
  const sql = "SELECT count(pg_notify('orders', rpad(n::text, 100))) FROM generate_series(1, $1::int) n";
  for (let sent = 0; sent < count; sent += batch) await postgres.query(sql, [Math.min(batch, count - sent)]);
  await until('pg', () => received === count);
  return ['notifications of 100 bytes, persistent', rateSince(startMs)];
}

async function points(channel) {
  await channel.assertExchange('influx', 'x-influxdb-storage');
  const body = Buffer.from('{"load":0.64,"cores":2,"state":"busy"}');
  const startMs = performance.now();
  for (let sent = 1; sent <= count; sent++) {
    channel.publish('influx', 'cpu', body, { contentType: 'application/json' });
    if (sent % batch === 0) await channel.waitForConfirms();
  }
  await until('influx', ({ counters }) => counters.written === count);
  const rate = rateSince(startMs);
  const [stored] = await influxd.query('SELECT count(load) FROM cpu');
  if (stored.count !== count) throw new Error(`InfluxDB has ${stored.count} of ${count} points`);
  return ['points with three fields', rate];
}

function rateSince(startMs) {
  return `${number((count * 1000) / (performance.now() - startMs))}/s`;
}

async function until(exchange, isDone) {
  const headers = { authorization: `Basic ${btoa('guest:guest')}` };
  for (; ; await sleep(50)) {
    const tasks = await (await fetch(`http://127.0.0.1:${apiPort}/api/tasks`, { headers })).json();
    const task = tasks.find(({ name }) => name === exchange);
    if (task.counters.failures > 0) throw new Error(task.last_error);
    if (isDone(task)) return;
  }
}
