/**
 * Keeps a channel of amqplib open, as the framework of an application does. After an error of the channel it connects
 * to the same node again, and after a lost connection to the next one. It then repeats the client's declarations.
 */
import { setTimeout as delay } from 'node:timers/promises';
import { type ChannelModel, type ConfirmChannel, connect } from 'amqplib';
import { inTime } from '../chaos/patiently.ts';

export const RETRY_MS = 1000;
/** A client gives up on a node that does not answer its login or its declarations in this time. */
export const ANSWER_MS = 20_000;

export interface Role {
  /**
   * Makes a new channel ready for work.
   * @param restart replaces that channel
   */
  prepare(channel: ConfirmChannel, restart: () => void): Promise<void>;
  /** A channel that was ready has been closed by the broker, or has lost its connection. */
  closed(): void;
  /** The broker has closed a channel, and has left its connection open. */
  refused(wasReady: boolean): void;
  log(text: string): void;
}

export class Client {
  /** Null while no channel is ready. */
  channel: ConfirmChannel | null = null;
  private readonly role: Role;

  /** The client runs until the process ends. In a cluster of two, node 2 stands in for node 3. */
  constructor(urls: readonly string[], node: number, role: Role) {
    this.role = role;
    void this.run(urls, Math.min(node, urls.length) - 1);
  }

  private async run(urls: readonly string[], firstIndex: number): Promise<never> {
    for (let index = firstIndex; ; await delay(RETRY_MS)) {
      const socket = new AbortController();
      const socketOptions = { noDelay: true, signal: socket.signal };
      try {
        const connection = await inTime(ANSWER_MS, 'no login', connect(urls[index]!, socketOptions));
        connection.on('error', (error) => this.role.log(String(error)));
        await this.work(connection, index + 1);
        await inTime(ANSWER_MS, 'no close-ok', connection.close());
      } catch (error) {
        // A fault: the node is unreachable, or has closed the connection.
        this.role.log(`leaves node ${index + 1}: ${error}`);
        index = (index + 1) % urls.length;
      }
      socket.abort();
    }
  }

  /** Resolves when the channel has ended. */
  private async work(connection: ChannelModel, node: number): Promise<void> {
    const channel = await inTime(ANSWER_MS, 'no channel', connection.createConfirmChannel());
    let isRefused = false;
    channel.on('error', (error) => {
      isRefused = true;
      this.role.refused(this.channel === channel);
      this.role.log(String(error));
    });
    let restart = (): void => {};
    const ended = new Promise<'closed' | 'restarted'>((resolve) => {
      restart = () => resolve('restarted');
      // The role's confirm callbacks also run at a close. They must find that the channel has ended.
      channel.prependListener('close', () => {
        if (this.channel === channel) this.channel = null;
        resolve('closed');
      });
    });
    try {
      await inTime(ANSWER_MS, 'no declarations', this.role.prepare(channel, restart));
    } catch (error) {
      if (isRefused) return;
      throw error;
    }
    this.channel = channel;
    this.role.log(`is ready on node ${node}`);
    const ending = await ended;
    this.channel = null;
    if (ending === 'closed') this.role.closed();
  }
}
