/** Two nodes inside the test process. One stands for the old broker, and the other one relays vhost `/` to it. */
import { once } from 'node:events';
import type { TestContext } from 'node:test';
import amqp from 'amqplib';
import type { StartNodeOptions } from '../../../node/index.ts';
import { type Door, Relays, type Targets } from '../../../node/plugins/migration/relays.ts';
import { ALL_PERMISSIONS } from '../../support/broker/admin.ts';
import { WarrenAdmin } from '../../support/broker/warren-admin.ts';
import { type StompNode, startStompNode } from '../../support/stomp/node.ts';

export interface PairNode extends StompNode {
  readonly operator: WarrenAdmin;
  readonly lines: string[];
  /** Adds a user with all permissions in `/`. */
  addUser(name: string, password: string): Promise<void>;
  /** Connects with amqplib. @param login `user:password` */
  connect(login?: string, path?: string, options?: object): Promise<amqp.ChannelModel>;
  /** Returns the number of ready messages of a queue in `/`, or null if there is no such queue. */
  ready(queue: string): Promise<number | null>;
}

export interface Pair {
  readonly old: PairNode;
  readonly warren: PairNode;
  readonly relays: Relays;
  readonly targets: Targets;
  /** Sets the door of `/`. */
  setDoor(door: Door | null): void;
}

export async function startPair(
  t: TestContext,
  ofOld: StartNodeOptions = {},
  own: StartNodeOptions = {},
): Promise<Pair> {
  const warren = await startPairNode(t, own);
  const old = await startPairNode(t, ofOld);
  const relays = new Relays({ ...warren.parts, operations: warren.admin, added: warren.added });
  const { mqtt, stomp } = old.node.ports;
  const targets = { amqp: old.amqpUrl, mqtt: `mqtt://127.0.0.1:${mqtt}`, stomp: `stomp://127.0.0.1:${stomp}` };
  const setDoor = (door: Door | null) => relays.set(new Map(door === null ? [] : [['/', door]]));
  setDoor({ state: 'relayed', targets });
  return { old, warren, relays, targets, setDoor };
}

/** Resolves with the text of the error with which the broker closes the connection. */
export async function closeOf(connection: amqp.ChannelModel): Promise<string> {
  const [error] = await once(connection, 'close');
  return String(error?.message);
}

async function startPairNode(t: TestContext, options: StartNodeOptions): Promise<PairNode> {
  const lines: string[] = [];
  const write = (text: string) => void lines.push(text);
  const log = { debug: () => {}, info: write, warn: write, error: write };
  const node = await startStompNode(t, { mqtt: true, log, ...options });
  const operator = new WarrenAdmin(() => node);
  return {
    ...node,
    operator,
    lines,
    async addUser(name, password) {
      await operator.addUser(name, password);
      await operator.setPermissions(name, '/', ALL_PERMISSIONS);
    },
    async connect(login = 'guest:guest', path = '', socketOptions = {}) {
      const connection = await amqp.connect(node.amqpUrl.replace('//', `//${login}@`) + path, socketOptions);
      return connection.on('error', () => {}); // 'close' follows
    },
    async ready(queue) {
      const { status, json } = await node.api.request('GET', `/api/queues/%2F/${queue}`);
      return status === 404 ? null : json.messages_ready;
    },
  };
}
