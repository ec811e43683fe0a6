/**
 * An in-process node with a data directory, for fuzzed sessions. It checks that no error is logged or fatal, and that
 * another client is still served. The vhost of the sessions is recreated regularly, so that memory use can be compared.
 */

import assert from 'node:assert/strict';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { type Log, type StartedNode, startNode } from '../../../node/index.ts';
import type { Operable } from '../../../node/wiring/node-options.ts';
import { RawMqttClient } from '../../plugins/mqtt/support/client.ts';
import { connect } from '../../support/raw-client/connect.ts';
import { temporaryFolder } from '../../support/temporary-folder.ts';
import { ofPlugins } from './of-plugins.ts';

const SESSIONS_PER_VISIT = 100;
const SESSIONS_PER_VHOST = 400;
const VHOST = { name: 'fuzz', description: '', tags: [], defaultQueueType: null };
const ANYTHING = { configure: '.*', write: '.*', read: '.*' };

export class FuzzedNode {
  private readonly node: StartedNode;
  private readonly operable: Operable;
  private readonly problems: string[];
  private sessions = 0;
  /** Memory in use after each deletion of the vhost, in bytes. */
  readonly usedBytes: number[] = [];

  private constructor(node: StartedNode, operable: Operable, problems: string[]) {
    this.node = node;
    this.operable = operable;
    this.problems = problems;
  }

  static async start(): Promise<FuzzedNode> {
    const problems: string[] = [];
    let operable: Operable | null = null;
    const node = await startNode({
      dataDir: temporaryFolder('fuzz'),
      mqtt: true,
      ...Object.fromEntries(ofPlugins.map(({ protocol }) => [protocol.toLowerCase(), true])),
      log: logInto(problems),
      config: { handshake_timeout: 60_000 },
      testing: { onOperable: (given) => (operable = given) },
      onFatal: (error) => problems.push(`fatal: ${error.message}`),
    });
    assert.ok(operable !== null, 'the started node has no admin operations');
    const fuzzed = new FuzzedNode(node, operable, problems);
    await fuzzed.addVhost();
    return fuzzed;
  }

  get port(): number {
    return this.node.ports.amqp!;
  }

  get mqttPort(): number {
    return this.node.ports.mqtt!;
  }

  get ports(): StartedNode['ports'] {
    return this.node.ports;
  }

  /** Checks the node after a session. @throws if it has logged an error or fails to serve another client */
  async afterSession(): Promise<void> {
    assert.deepEqual(this.problems, [], 'the node has logged errors');
    this.sessions++;
    if (this.sessions % SESSIONS_PER_VISIT === 0) {
      await Promise.all([this.visit(), this.visitWithMqtt(), ...ofPlugins.map(({ visit }) => visit(this.ports))]);
    }
    if (this.sessions % SESSIONS_PER_VHOST !== 0) return;
    await this.operable.admin.vhosts.delete(VHOST.name);
    await this.addVhost();
    this.usedBytes.push(usedBytes());
  }

  async stop(): Promise<void> {
    await this.node.stop();
    assert.deepEqual(this.problems, [], 'the node has logged errors');
  }

  private async addVhost(): Promise<void> {
    await this.operable.admin.vhosts.add(VHOST);
    await this.operable.admin.users.setPermissions(VHOST.name, 'guest', ANYTHING);
  }

  /** Acts as a well-behaved client: declare, publish, confirm, get, delete. */
  private async visit(): Promise<void> {
    const connection = await connect({ host: '127.0.0.1', port: this.port });
    const channel = await connection.openChannel();
    const queue = await channel.declareQueue({ durable: true });
    await channel.call('confirm.select');
    await channel.publishConfirmed(1, { routingKey: queue, body: 'still there', properties: { deliveryMode: 2 } });
    assert.equal((await channel.mustGet(queue, { noAck: true })).body, 'still there');
    await channel.call('queue.delete', { queue });
    connection.destroy();
  }

  private async visitWithMqtt(): Promise<void> {
    const client = await RawMqttClient.connect(this.mqttPort);
    await client.subscribe('visit', 1);
    await client.publish('visit', 'still there', { qos: 1 });
    assert.equal(String((await client.receive()).payload), 'still there');
    await client.disconnect();
  }
}

function logInto(problems: string[]): Log {
  const nothing = (): void => {};
  const error = (text: string, fields: Readonly<Record<string, unknown>> = {}): void => {
    const cause = fields['error'];
    problems.push(`${text}${cause instanceof Error ? `: ${cause.stack}` : ''}`);
  };
  return { debug: nothing, info: nothing, warn: nothing, error };
}

const collectGarbage: unknown = (() => {
  setFlagsFromString('--expose-gc');
  return runInNewContext('gc');
})();

/** Returns the size of the heap and the buffers after a garbage collection. */
function usedBytes(): number {
  assert.ok(typeof collectGarbage === 'function');
  // Another thread frees the buffers that a collection has found. The next collection waits for it.
  collectGarbage();
  collectGarbage();
  const { heapUsed, arrayBuffers } = process.memoryUsage();
  return heapUsed + arrayBuffers;
}
