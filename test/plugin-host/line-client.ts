/** A client of `line-plugin.ts`. */
import assert from 'node:assert/strict';
import { connect, type Socket } from 'node:net';
import { createInterface } from 'node:readline';
import type { TestContext } from 'node:test';

export class LineClient {
  readonly socket: Socket;
  private readonly lines: AsyncIterator<string>;

  constructor(context: TestContext, target: number | Socket) {
    this.socket = typeof target === 'number' ? connect(target, '127.0.0.1') : target;
    this.lines = createInterface(this.socket)[Symbol.asyncIterator]();
    context.after(() => void this.socket.destroy());
  }

  static async loggedIn(context: TestContext, port: number): Promise<LineClient> {
    const client = new LineClient(context, port);
    assert.equal(await client.ask('LOGIN guest guest'), 'OK');
    return client;
  }

  /** Returns the next line, or null at the end of the connection. */
  async next(): Promise<string | null> {
    return (await this.lines.next()).value ?? null;
  }

  ask(line: string): Promise<string | null> {
    this.socket.write(`${line}\n`);
    return this.next();
  }
}
