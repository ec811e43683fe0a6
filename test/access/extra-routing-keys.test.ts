/**
 * Topic permissions apply to the keys in CC, BCC and x-cc, on every way to publish. One user has its permissions in the
 * metadata. Those of the other are on an HTTP server, so its message has to wait for each key.
 */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect as connectTcp } from 'node:net';
import { text } from 'node:stream/consumers';
import { after, test } from 'node:test';
import { connect } from 'amqplib';
import rhea from 'rhea';
import type { Plugin } from '../../node/plugin-api/index.ts';
import { HttpPublisher, pathOf } from '../plugins/http-publish/support/client.ts';
import { startHttpNode } from '../plugins/http-publish/support/node.ts';
import { ALL_PERMISSIONS } from '../support/broker/admin.ts';
import { AuthServer } from './support/auth-server.ts';

const HOST = '127.0.0.1';
const EXCHANGE = 'amq.topic';
const KEY = 'eu.main';

type Headers = Readonly<Partial<Record<'CC' | 'BCC', string[]>>>;
/** Publishes a message with `KEY`. Returns the text of the refusal, or ''. */
type Way = (user: string, headers: Headers, body: string) => Promise<string>;

const jsonPlugin: Plugin = {
  name: 'json',
  api: 1,
  start: (host) =>
    host.listener({
      protocol: 'json',
      async serve(socket, client) {
        const [user, headers, body] = JSON.parse(String((await once(socket, 'data'))[0]));
        const channel = await client.logIn({ user, password: 'secret' });
        socket.end(
          await channel.publish({ exchange: EXCHANGE, routingKey: KEY, headers, body }).then(() => '', String),
        );
      },
    }),
};

const server = await AuthServer.start();
after(() => server.stop());
server.answer = (question) => (question.includes('routing_key=us.') ? 'deny' : 'allow management');
const { node, api, admin, channel, port } = await startHttpNode(
  { after },
  {
    ...server.settings(),
    'auth_backends.1': 'internal',
    'auth_backends.2': 'http',
    'plugins.json.listeners.tcp.default': `${HOST}:0`,
  },
  { plugins: [jsonPlugin] },
);
await api.ok('PUT', '/api/users/stored', { password: 'secret', tags: 'management' });
await admin.setPermissions('stored', '/', ALL_PERMISSIONS);
await admin.setTopicPermissions('stored', '/', EXCHANGE, '^eu\\.', '');
await channel.assertQueue('copies');
for (const key of ['us.#', '*.copy.*']) await channel.bindQueue('copies', EXCHANGE, key);

function overAmqp(isTransaction: boolean, padding = ''): Way {
  return async (username, headers, body) => {
    const model = await connect({ hostname: HOST, port: node.ports.amqp!, username, password: 'secret' });
    const own = await model.createChannel();
    let refusal = '';
    own.on('error', (error) => {
      refusal = String(error);
    });
    // amqplib has no transactions. These are the ids of tx.select, tx.commit and their answers.
    const tx = (id: number) => Reflect.get(own, 'rpc').call(own, (90 << 16) + id, {}, (90 << 16) + id + 1);
    if (isTransaction) await tx(10);
    own.publish(EXCHANGE, KEY, Buffer.from(body + padding), { headers });
    await (isTransaction ? tx(20) : own.checkExchange(EXCHANGE)).catch(() => {}); // the channel has the reason
    await model.close();
    return refusal;
  };
}

const WAYS: Readonly<Record<string, Way>> = {
  'AMQP 0-9-1': overAmqp(false),
  'AMQP 0-9-1, in several frames': overAmqp(false, ' '.repeat(200_000)),
  'AMQP 0-9-1, in a transaction': overAmqp(true),
  'AMQP 1.0': async (username, { CC = [], BCC = [] }, body) => {
    const options = { host: HOST, port: node.ports.amqp!, username, password: 'secret', reconnect: false };
    const connection = rhea.create_container().connect({ ...options, tcp_no_delay: true } as typeof options);
    const sender = connection.open_sender(`/exchanges/${EXCHANGE}/${KEY}`).on('sender_error', () => {});
    await once(sender, 'sendable');
    const annotations = { 'x-cc': rhea.types.wrap_list([...CC, ...BCC]) };
    sender.send({ body: rhea.message.data_section(Buffer.from(body)), message_annotations: annotations });
    const [{ delivery }] = await once(sender, 'settled');
    connection.close();
    await once(connection, 'connection_close');
    return delivery.remote_state.error?.description ?? '';
  },
  'HTTP publishing': async (user, headers, body) => {
    const form = String(new URLSearchParams({ body, headers: JSON.stringify(headers) }));
    const type = { 'content-type': 'application/x-www-form-urlencoded' };
    return (await new HttpPublisher(port, user, 'secret').post(pathOf(EXCHANGE, KEY), form, type)).text;
  },
  'the HTTP API': async (user, headers, payload) => {
    const message = { routing_key: KEY, properties: { headers }, payload, payload_encoding: 'string' };
    const { json } = await api.as(user, 'secret').request('POST', `/api/exchanges/%2F/${EXCHANGE}/publish`, message);
    return json.reason ?? '';
  },
  'the protocol of a plugin': (...message) => {
    const socket = connectTcp(node.portOf('json')!, HOST);
    socket.write(JSON.stringify(message));
    return text(socket);
  },
};

for (const [index, [name, publish]] of Object.entries(WAYS).entries()) {
  test(`${name}: a message is refused if a topic permission forbids one of its further keys`, async () => {
    const allowed = `eu.copy.${index}`;
    for (const user of ['stored', 'asked']) {
      for (const headers of [{ CC: [allowed, 'us.a'] }, { CC: [allowed], BCC: ['us.a'] }]) {
        assert.match(await publish(user, headers, 'forbidden'), /write access to topic 'us\.a' in exchange/, user);
      }
      assert.equal(await publish(user, { CC: [`${allowed}a`], BCC: [`${allowed}b`] }, 'allowed'), '', user);
      const message = await channel.get('copies', { noAck: true });
      assert.deepEqual(message && [String(message.content).trim(), message.fields.messageCount], ['allowed', 0], user);
    }
  });
}
