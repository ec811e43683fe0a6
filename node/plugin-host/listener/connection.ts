/**
 * One connection to the listener of a third party. The plugin has the socket; this file has the login and the end.
 *
 *   accepted --logIn--> has a channel --> ended        (the node or the client can end it in any state)
 */
import type { Socket } from 'node:net';
import { errorText } from '../../../proto/base/error-text.ts';
import { whenDecided } from '../../access/access.ts';
import type { TimerHandle } from '../../base/timers.ts';
import { Refusal } from '../../broker/refusal.ts';
import type { Accepted } from '../../network/accept/acceptor.ts';
import type { PendingHandshake } from '../../network/accept/handshakes.ts';
import { connectionName, SocketTransport } from '../../network/client-socket.ts';
import type { FrontEndContext } from '../../network/front-end-context.ts';
import { certificateCredentials, identityOf, LoginRefused, logIn, REFUSED_LOGIN_TEXT } from '../../network/login.ts';
import { printable } from '../../network/stream-connection.ts';
import { tlsSessionOf } from '../../network/tls/tls-session.ts';
import type * as api from '../../plugin-api/index.ts';
import { RefusedCall } from '../suspects.ts';
import { PluginChannel } from './channel.ts';
import { objectOf, shortText } from './values.ts';

/** Time for the plugin to publish the last input of a client, and for a client to read the last output. */
const LINGER_MS = 5000;

export class PluginConnection implements PendingHandshake {
  readonly node: FrontEndContext;
  readonly plugin: string;
  readonly protocol: string;
  readonly socket: Socket;
  readonly transport: SocketTransport;
  private readonly leave: () => void;
  private readonly ending = new AbortController();
  private channel: PluginChannel | null = null;
  private isLoggingIn = false;
  /** The time limit of the current state. */
  private timer: TimerHandle | null = null;

  constructor(
    node: FrontEndContext,
    { plugin, protocol }: { plugin: string; protocol: string },
    { socket, ends, leave }: Accepted,
  ) {
    this.node = node;
    this.plugin = plugin;
    this.protocol = protocol;
    this.socket = socket;
    this.transport = new SocketTransport(ends, tlsSessionOf(socket));
    this.leave = leave;
  }

  get signal(): AbortSignal {
    return this.ending.signal;
  }

  /** Passes the socket to the plugin. */
  start(listener: api.Listener): void {
    const { node, socket, signal } = this;
    node.handshakes.begin(this);
    this.setTimer(node.settings.handshakeTimeoutMs, () => this.fail('no login within handshake_timeout'));
    socket.on('error', () => {}); // a fault of the network: 'close' follows
    socket.once('close', () => this.onClosed(served));
    // The socket is paused. Like a new one, it must flow as soon as the plugin listens for data.
    Reflect.set(socket, 'readableFlowing', null);
    this.guardEvents();
    const client: api.Client = {
      peerAddress: this.transport.peerHost,
      signal,
      logIn: (given) => this.logIn(given).catch(this.rethrow),
    };
    const served = this.guard(() => listener.serve(socket, client));
  }

  /** Calls code of the plugin. Its fault closes only this connection. */
  async guard(call: () => Promise<void> | void): Promise<void> {
    try {
      await call();
    } catch (fault) {
      this.onFault(fault);
    }
  }

  /**
   * Guards the socket's event listeners, because any client can make them throw: with input that the plugin cannot parse,
   * or with a reset, which `readline` emits again as its own error.
   */
  private guardEvents(): void {
    const emit = this.socket.emit.bind(this.socket);
    this.socket.emit = (event: string, ...values: unknown[]): boolean => {
      try {
        return emit(event, ...values);
      } catch (fault) {
        this.onFault(fault);
        return true;
      }
    };
  }

  private onFault(fault: unknown): void {
    if (fault instanceof RefusedCall) this.fail(fault.message);
    else this.fail(`the plugin failed: ${errorText(fault)}`, 'an error of the server');
  }

  /** Passes an error on to the plugin. */
  readonly rethrow = (error: unknown): never => {
    throw error instanceof Refusal ? new RefusedCall(this.plugin, error) : error;
  };

  /** Closes the connection with a warning in the log. @param told the reason for the client */
  fail(reason: string, told = reason): void {
    if (this.signal.aborted) return;
    this.node.log.warning(this.lineOf(`closed: ${reason}`));
    this.close(told);
  }

  /** Ends the channel, tells the plugin the reason, and closes the socket after its remaining output. */
  close(reason: string): void {
    if (this.signal.aborted) return;
    this.ending.abort(reason);
    this.node.handshakes.end(this);
    this.channel?.end();
    this.timer?.cancel();
    if (this.socket.destroyed) return;
    this.socket.end();
    this.setTimer(LINGER_MS, () => this.socket.destroy());
  }

  giveUp(): void {
    this.socket.destroy();
    this.leave();
    this.close('its place was needed while it had not logged in');
  }

  private onClosed(served: Promise<void>): void {
    this.leave();
    this.timer?.cancel();
    if (this.signal.aborted) return;
    const close = (): void => this.close('closed by the client');
    if (!this.socket.readableEnded) close();
    else {
      // Many clients send and then close without waiting.
      this.setTimer(LINGER_MS, close);
      void served.then(() => this.channel?.whenExecuted).then(close);
    }
  }

  private async logIn(given: api.Credentials): Promise<api.Channel> {
    const { user = '', password, vhost = '/' } = objectOf('credentials', given);
    const { node, transport, protocol } = this;
    if (this.isLoggingIn || this.channel !== null) throw new Refusal('not-allowed', 'the client has already logged in');
    shortText('user', user);
    shortText('vhost', vhost);
    const credentials =
      typeof password === 'string'
        ? { mechanism: 'PLAIN', user, password }
        : (certificateCredentials(node, transport) ?? { mechanism: 'PLAIN', user, problem: 'no password was given' });
    this.isLoggingIn = true;
    try {
      const identity = identityOf(node, transport, await logIn(node, transport, credentials, { vhost }), {
        protocol,
        vhost,
      });
      return await whenDecided(() => {
        this.checkOpen();
        this.channel = new PluginChannel(this, node.broker.openSession(identity), credentials.mechanism);
        node.handshakes.end(this);
        if (!this.socket.destroyed) this.timer?.cancel();
        node.log.info(this.lineOf(`user '${identity.user}' logged in to vhost '${vhost}'`));
        return this.channel.api;
      });
    } catch (refusal) {
      node.log.warning(this.lineOf(errorText(refusal)));
      throw refusal instanceof LoginRefused ? new Refusal('access-refused', REFUSED_LOGIN_TEXT) : refusal;
    } finally {
      this.isLoggingIn = false;
    }
  }

  /** @throws Refusal */
  checkOpen(): void {
    if (this.signal.aborted) throw new Refusal('unavailable', `the connection has ended: ${this.signal.reason}`);
  }

  private lineOf(text: string): string {
    return `${connectionName(this.transport)}: ${this.protocol}: ${printable(text)}`;
  }

  private setTimer(delayMs: number, run: () => void): void {
    this.timer = this.node.timers.after(delayMs, run);
  }
}
