/** A node with the plugin, a raw SMTP client, and a relay on a free port. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import type { TestContext } from 'node:test';
import { SMTPServer, type SMTPServerOptions } from 'smtp-server';
import type { StartNodeOptions } from '../../../node/index.ts';
import { startHosted } from '../../plugin-host/hosted.ts';
import { LineClient } from '../../plugin-host/line-client.ts';
import { TestAuthority } from '../../support/certificates.ts';
import { amqpClient } from '../management/objects/support.ts';

export type Keys = Readonly<Record<string, string | number | boolean>>;

export function configOf(keys: Keys): Keys {
  const all = { 'listeners.tcp.default': '127.0.0.1:0', 'email_domains.example.com': 'amq.topic', ...keys };
  return Object.fromEntries(Object.entries(all).map(([key, value]) => [`plugins.rabbitmq_email.${key}`, value]));
}

/** The queue `in` gets the mail for in@example.com. */
export async function startEmail(
  context: TestContext,
  keys: Keys = {},
  config: Keys = {},
  options: StartNodeOptions = {},
) {
  const hosted = await startHosted(context, { ...options, config: { ...configOf(keys), ...config } });
  const { channel } = await amqpClient(hosted.node.ports.amqp, '/');
  await channel.assertQueue('in');
  await channel.bindQueue('in', 'amq.topic', 'in@example.com');
  const get = async (queue = 'in') => (await channel.get(queue, { noAck: true })) || assert.fail(`${queue} is empty`);
  const countOf = async (queue = 'in') => (await channel.checkQueue(queue)).messageCount;
  return { ...hosted, channel, get, countOf, port: hosted.node.portOf('smtp')! };
}

export function certificates() {
  const authority = TestAuthority.create();
  const server = authority.issue('server', {
    subject: '/CN=localhost',
    alternativeNames: 'DNS:localhost,IP:127.0.0.1',
  });
  return {
    authority,
    server,
    config: { 'ssl_options.certfile': server.certFile, 'ssl_options.keyfile': server.keyFile },
  };
}

export const auth = (user = 'guest', password = 'guest') => `AUTH PLAIN ${btoa(`\0${user}\0${password}`)}`;
export const MAIL = 'MAIL FROM:<anna@example.org>';
export const rcpt = (address = 'in@example.com') => `RCPT TO:<${address}>`;

export class SmtpClient extends LineClient {
  /** Connects, greets, and expects the commands to succeed. */
  static async after(context: TestContext, port: number, ...commands: readonly string[]): Promise<SmtpClient> {
    const client = new SmtpClient(context, port);
    assert.equal(await client.code(), 220);
    for (const code of await client.say('EHLO test', ...commands)) assert.ok(code < 400, `${code}`);
    return client;
  }

  async code(): Promise<number> {
    const line = (await this.next()) ?? assert.fail('the connection has ended');
    return line[3] === '-' ? this.code() : Number(line.slice(0, 3));
  }

  /** Sends the commands together, and returns their reply codes. */
  async say(...commands: readonly string[]): Promise<number[]> {
    this.socket.write(`${commands.join('\r\n')}\r\n`);
    const codes: number[] = [];
    while (codes.length < commands.length) codes.push(await this.code());
    return codes;
  }

  /** Returns the reply code for the whole mail. */
  async send(mail: string, to = ['in@example.com']): Promise<number | undefined> {
    assert.deepEqual(await this.say(MAIL, ...to.map(rcpt), 'DATA'), [250, ...to.map(() => 250), 354]);
    return (await this.say(`${mail}\r\n.`))[0];
  }
}

/** `refusals` has replies such as `450 later`, by `MAIL`, `RCPT address` or `DATA address`. RCPT may also get `silence`. */
export async function startRelay(
  context: TestContext,
  options: SMTPServerOptions = { disabledCommands: ['STARTTLS'] },
) {
  const mails: { from: string | false; to: string; content: string; user: unknown; isTls: boolean }[] = [];
  const refusals = new Map<string, string>();
  const refusalOf = (step: string) => {
    const reply = refusals.get(step);
    return reply ? Object.assign(new Error(reply.slice(4)), { responseCode: Number(reply.slice(0, 3)) }) : null;
  };
  const server = new SMTPServer({
    ...options,
    authOptional: true,
    disableReverseLookup: true,
    onAuth: ({ username, password }, _session, done) => done(null, password === 'secret' ? { user: username } : {}),
    onMailFrom: (_address, _session, done) => done(refusalOf('MAIL')),
    onRcptTo({ address }, _session, done) {
      if (refusals.get(`RCPT ${address}`) !== 'silence') done(refusalOf(`RCPT ${address}`));
    },
    onData(stream, { envelope: { mailFrom, rcptTo }, user, secure }, done) {
      const to = rcptTo.map(({ address }) => address).join();
      text(stream).then((content) => {
        const refusal = refusalOf(`DATA ${to}`);
        if (refusal === null)
          mails.push({ from: mailFrom ? mailFrom.address : false, to, content, user, isTls: secure });
        done(refusal);
      }, done);
    },
  });
  server.on('error', () => {}); // the node may disconnect at any time
  await once(server.listen(0, '127.0.0.1'), 'listening');
  context.after(() => void server.server.close());
  const { port } = server.server.address() as AddressInfo;
  return {
    mails,
    refusals,
    server,
    keys: { relay_host: '127.0.0.1', relay_port: port, 'email_queues.example.com': 'out' },
  };
}
