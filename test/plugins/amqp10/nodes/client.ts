/** A rhea connection with promises for links and for requests to the management node. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import rhea, { type AmqpError, type Connection, type Message, type Receiver, type Sender } from 'rhea';
import type { ApiClient } from '../../management/support/api.ts';

export class NodeClient {
  readonly connection: Connection;
  private pair: [Sender, Receiver] | null = null;
  private requestCount = 0;

  constructor(port: number, username = 'guest', hostname = '') {
    const options = { host: '127.0.0.1', port, username, password: 'guest', reconnect: false, tcp_no_delay: true };
    this.connection = rhea.create_container({ id: 'app' }).connect({ ...options, hostname });
    for (const event of ['disconnected', 'connection_error']) this.connection.on(event, () => {}); // nodes stop first
  }

  /** Rejects with `CONDITION: DESCRIPTION` if the link is refused. */
  sender(target: string | object, more = {}): Promise<Sender> {
    const link = this.connection.open_sender({ target, ...more } as object);
    return new Promise((resolve, reject) => {
      link.on('sendable', () => resolve(link)).on('sender_error', () => reject(errorOf(link)));
    });
  }

  /** Like `sender`. The receiver has no credit. */
  receiver(source: string | object, more = {}): Promise<Receiver> {
    const link = this.connection.open_receiver({ source, credit_window: 0, ...more } as object);
    return new Promise((resolve, reject) => {
      link.on('receiver_open', () => link.source?.address && resolve(link));
      link.on('receiver_error', () => reject(errorOf(link)));
    });
  }

  /** Sends one message on a new link, and waits until it is settled. */
  async send(target: string | object, message: Message): Promise<void> {
    const sender = await this.sender(target);
    sender.send(message);
    await once(sender, 'settled');
  }

  /** Returns the status and the body of the response. @param line method and path */
  async request(line: string, body: unknown = null): Promise<[number, Message['body']]> {
    const ends = { source: '/management', target: '/management' };
    const link = { ...ends, name: 'pair', snd_settle_mode: 1, properties: { paired: true } };
    // rhea finds links by their name, so the two cannot attach at the same time.
    this.pair ??= [await this.sender(ends.target, link), await this.receiver(ends.source, link)];
    const [sender, receiver] = this.pair;
    const [subject = '', to = ''] = line.split(' ');
    sender.send({ message_id: ++this.requestCount, subject, to, reply_to: '$me', body });
    const response = await take(receiver);
    assert.equal(response.correlation_id, this.requestCount);
    assert.deepEqual(response.application_properties, { 'http:response': '1.1' });
    return [Number(response.subject), response.body ?? null];
  }
}

export async function take(receiver: Receiver): Promise<Message> {
  receiver.add_credit(1);
  return (await once(receiver, 'message'))[0].message;
}

/** Adds the users `no-configure`, `no-write` and `no-read`. Each has the other two permissions. */
export async function addLimitedUsers(api: ApiClient): Promise<void> {
  const all = { configure: '.*', write: '.*', read: '.*' };
  for (const kind of Object.keys(all)) {
    await api.ok('PUT', `/api/users/no-${kind}`, { password: 'guest', tags: '' });
    await api.ok('PUT', `/api/permissions/%2F/no-${kind}`, { ...all, [kind]: '' });
  }
}

function errorOf(link: Sender | Receiver): Error {
  const { condition, description } = link.error as AmqpError;
  return new Error(`${condition}: ${description}`);
}
