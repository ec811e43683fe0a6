/**
 * Decides about the login, the recipients and the mails of one SMTP client. A mail becomes one message for each
 * recipient, published with the permissions of the client's user. A method resolves to accept its command.
 */
import { randomUUID } from 'node:crypto';
import type { Channel, Client, ClientLogin } from '../../plugin-api/index.ts';
import { headersOf } from './mail-headers.ts';
import type { EmailSettings, Resource } from './settings.ts';
import { domainOf } from './syntax.ts';

export interface Inbox {
  readonly settings: EmailSettings;
  /** By domain. */
  readonly exchanges: ReadonlyMap<string, Resource>;
  readonly headerNames: readonly string[];
}

/** Clients try each mechanism once before they report a wrong password. */
const FAILED_LOGINS_MAX = 3;
/** The least that RFC 5321 allows. A client sends the mail again for the further recipients. */
const RECIPIENTS_MAX = 100;
/** Reply codes by the kind of a ChannelError. Any other error is temporary, also a missing exchange or vhost. */
const PERMANENT_CODES = new Map<unknown, number>([
  ['access-refused', 550],
  ['not-allowed', 550],
  ['command-invalid', 553],
  ['precondition-failed', 554],
]);

export class SmtpRefusal extends Error {
  readonly responseCode: number;

  constructor(responseCode: number, text: string) {
    super(text);
    this.responseCode = responseCode;
  }

  static of(error: Error & { readonly kind?: string }): SmtpRefusal {
    return error instanceof SmtpRefusal
      ? error
      : new SmtpRefusal(PERMANENT_CODES.get(error.kind) ?? 451, error.message);
  }
}

export class Receiver {
  private readonly inbox: Inbox;
  private readonly client: Client;
  private login: ClientLogin | null = null;
  private failedLogins = 0;
  private sender = '';
  /** By routing key. */
  private readonly recipients = new Map<string, { readonly channel: Channel; readonly exchange: string }>();

  constructor(inbox: Inbox, client: Client) {
    this.inbox = inbox;
    this.client = client;
  }

  async onAuth(user: string, password: string): Promise<void> {
    await this.logIn(user, password).catch((refusal: Error) => {
      const code = SmtpRefusal.of(refusal).responseCode < 500 ? 454 : 535;
      throw new SmtpRefusal(++this.failedLogins < FAILED_LOGINS_MAX ? code : 421, refusal.message);
    });
  }

  async onSender(address: string): Promise<void> {
    const { server_auth, default_user, default_pass } = this.inbox.settings;
    this.sender = address;
    this.recipients.clear();
    if (server_auth || this.login !== null) return;
    await this.logIn(default_user, default_pass).catch((refusal: Error) => {
      // A mistake in the settings must not bounce mail.
      throw new SmtpRefusal(421, `default_user: ${refusal.message}`);
    });
  }

  async onRecipient(address: string): Promise<void> {
    if (this.login === null) throw new SmtpRefusal(530, 'a login is required');
    if (this.recipients.size >= RECIPIENTS_MAX) throw new SmtpRefusal(452, `more than ${RECIPIENTS_MAX} recipients`);
    const [mailbox, given = ''] = address.split('@');
    const domain = domainOf(given) ?? '';
    const exchange = this.inbox.exchanges.get(domain);
    if (exchange === undefined) throw new SmtpRefusal(550, `this server accepts no mail for the domain '${given}'`);
    const routingKey = `${mailbox}@${domain}`;
    const channel = await this.login.channel(exchange.vhost);
    if (!(await channel.mayRoute(exchange.name, routingKey))) throw new SmtpRefusal(550, `no queue for ${routingKey}`);
    this.recipients.set(routingKey, { channel, exchange: exchange.name });
  }

  async onData(stream: AsyncIterable<Buffer>): Promise<void> {
    try {
      await this.publish(await this.read(stream));
    } finally {
      this.client.setUnfinishedBytes(0);
    }
  }

  /** Opens a channel in the first vhost that accepts the user, so that the node lists and limits the connection. */
  private async logIn(user: string, password: string): Promise<void> {
    const login = await this.client.authenticate({ user, password });
    const refusals: SmtpRefusal[] = [];
    for (const vhost of new Set([...this.inbox.exchanges.values()].map((exchange) => exchange.vhost))) {
      await login.channel(vhost).then(
        () => {
          this.login = login;
        },
        (refusal: Error) => refusals.push(SmtpRefusal.of(refusal)),
      );
      if (this.login !== null) return;
    }
    throw refusals.find((it) => it.responseCode < 500) ?? new SmtpRefusal(535, 'the user has access to no mail domain');
  }

  /** Copies the mail into a growing buffer, because a list of tiny chunks would take far more than their size. */
  private async read(stream: AsyncIterable<Buffer>): Promise<Buffer> {
    const { max_size } = this.inbox.settings;
    let buffer = Buffer.alloc(0);
    let bytes = 0;
    for await (const chunk of stream) {
      bytes += chunk.length;
      if (bytes > buffer.length) {
        // An oversized mail is discarded up to its end, because SMTP has no earlier reply.
        const capacity = bytes > max_size ? 0 : Math.min(Math.max(bytes, 2 * buffer.length), max_size);
        this.client.setUnfinishedBytes(capacity);
        buffer = Buffer.concat([buffer], capacity);
      }
      if (this.client.signal.aborted) throw new SmtpRefusal(421, this.client.signal.reason);
      if (bytes <= max_size) buffer.set(chunk, bytes - chunk.length);
    }
    if (bytes > max_size) throw new SmtpRefusal(552, `the mail has ${bytes} bytes, expected at most ${max_size}`);
    return buffer.subarray(0, bytes);
  }

  /** Publishes one message at a time, because each holds a copy of the mail until it is confirmed. */
  private async publish(body: Buffer): Promise<void> {
    const common = {
      ...headersOf(body, this.inbox.headerNames),
      'smtp-from': this.sender,
      'smtp-peer': this.client.peerAddress,
    };
    const timestamp = Math.floor(Date.now() / 1000);
    const unroutable: string[] = [];
    for (const [routingKey, { channel, exchange }] of this.recipients) {
      const headers = { ...common, 'smtp-to': routingKey };
      const properties = { contentType: 'message/rfc822', deliveryMode: 2, messageId: randomUUID(), timestamp };
      const outcome = await channel.publish({ exchange, routingKey, body, headers, properties });
      if (outcome === 'rejected') throw new SmtpRefusal(451, `a queue has not accepted the mail for ${routingKey}`);
      if (outcome === 'unroutable') unroutable.push(routingKey);
    }
    if (unroutable.length === 0) return;
    const { size } = this.recipients;
    throw new SmtpRefusal(
      550,
      `no queue for ${unroutable[0]}; ${size - unroutable.length} of ${size} recipients have the mail`,
    );
  }
}
