/**
 * Runs the SMTP dialogue of smtp-server on the sockets of the node, and passes each decision to a `Receiver`. The library
 * opens no port and performs no TLS handshake, so its built-in certificate, whose key is public, is never used.
 */
import type { Socket } from 'node:net';
import { SMTPServer, type SMTPServerSession } from 'smtp-server';
import { SMTPConnection } from 'smtp-server/lib/smtp-connection';
import type { Client, Labels, Log } from '../../plugin-api/index.ts';
import { type Inbox, Receiver, SmtpRefusal } from './receiver.ts';

const UNUSED_COMMANDS = ['XCLIENT', 'XFORWARD', 'WIZ', 'SHELL', 'KILL'];
/** The idle time is counted in steps, so that a pause of the node counts as one step at most. */
const IDLE_STEPS = 20;

export class SmtpService {
  /** Counts by command and reply code. */
  readonly replies = new Map<string, { readonly labels: Labels; value: number }>();
  private readonly inbox: Inbox;
  private readonly log: Log;
  private readonly server: SMTPServer;
  private readonly receivers = new WeakMap<SMTPServerSession, Receiver>();

  constructor(inbox: Inbox, log: Log) {
    const { server_name, server_auth, server_starttls, max_size, idle_timeout } = inbox.settings;
    const of = (session: SMTPServerSession): Receiver => this.receivers.get(session)!;
    this.inbox = inbox;
    this.log = log;
    this.server = new SMTPServer({
      name: server_name ?? undefined,
      logger: false,
      disableReverseLookup: true,
      disabledCommands: UNUSED_COMMANDS.concat(server_auth ? [] : 'AUTH', server_starttls ? [] : 'STARTTLS'),
      size: max_size,
      socketTimeout: Math.ceil(idle_timeout / IDLE_STEPS),
      onConnect: (_session, done) => done(), // at once, because a client does not wait after STARTTLS
      onAuth: ({ username, password }, session, done) =>
        this.reply('AUTH', of(session).onAuth(username ?? '', password ?? ''), (error) => done(error, { user: true })),
      onMailFrom: ({ address }, session, done) => this.reply('MAIL', of(session).onSender(address), done),
      onRcptTo: ({ address }, session, done) => this.reply('RCPT', of(session).onRecipient(address), done),
      onData: (stream, session, done) => this.reply('DATA', of(session).onData(stream), done),
    });
  }

  serve(socket: Socket, client: Client): void {
    const connection = new HostedConnection(this.server, socket, client);
    this.receivers.set(connection.session, new Receiver(this.inbox, client));
    connection.init();
    connection.connectionReady();
  }

  private reply(command: string, decision: Promise<void>, done: (error: Error | null) => void): void {
    const send = (refusal: SmtpRefusal | null): void => {
      const code = `${refusal?.responseCode ?? (command === 'AUTH' ? 235 : 250)}`;
      const sample = this.replies.get(command + code) ?? { labels: { command, code }, value: 0 };
      sample.value++;
      this.replies.set(command + code, sample);
      if (refusal !== null) this.log.debug('SMTP command refused', { command, code, reason: refusal.message });
      done(refusal);
    };
    decision.then(
      () => send(null),
      (error: Error) => send(SmtpRefusal.of(error)),
    );
  }
}

class HostedConnection extends SMTPConnection {
  private readonly client: Client;
  private isReady = false;
  /** Suppresses replies from STARTTLS until the new connection is ready: there is no second greeting (RFC 3207). */
  private isSilent: boolean;
  private readonly socket: Socket;
  /** The steps of the idle time since the traffic on the socket reached `bytes`. */
  private idle = { bytes: 0, steps: 0 };

  constructor(server: SMTPServer, socket: Socket, client: Client) {
    super(server, socket, { remoteAddress: client.peerAddress });
    this.client = client;
    this.socket = socket;
    this.secure = client.tls !== 'none';
    this.isSilent = client.tls === 'started';
    this.on('error', () => socket.destroy()); // a fault of the network
    client.signal.addEventListener('abort', () => this.send(421, client.signal.reason));
  }

  /** Ignores the library's own call, which would delay each greeting by 100 ms. */
  override connectionReady(): void {
    if (this.isReady) return;
    this.isReady = true;
    super.connectionReady();
    this.isSilent = false;
  }

  override send(...reply: Parameters<SMTPConnection['send']>): void {
    if (!this.isSilent) super.send(...reply);
  }

  /** Called after one step without traffic. The event loop reads the socket before it runs an immediate. */
  override _onTimeout(): void {
    setImmediate(() => {
      const bytes = this.socket.bytesRead + this.socket.bytesWritten;
      this.idle = { bytes, steps: bytes === this.idle.bytes ? this.idle.steps + 1 : 1 };
      if (this.idle.steps < IDLE_STEPS) this._armTimeout();
      else super._onTimeout();
    });
  }

  /** Never resumes the parser, so the commands that came together with STARTTLS are not executed. */
  override upgrade(): void {
    this.isSilent = true;
    this.client.startTls();
  }
}
