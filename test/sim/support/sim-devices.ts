/**
 * MQTT devices on the real sessions of simulated nodes. A device publishes `online` after it has connected, and has a will.
 *
 * Sessions use the global `setTimeout`. While the devices exist, it sets a timer of the simulated node for which the
 * calling code runs.
 */
import { AsyncLocalStorage } from 'node:async_hooks';
import type { MetadataClient } from '../../../cluster/metadata-client.ts';
import { PeerQuestions } from '../../../node/admin/peers/peer-questions.ts';
import { Refusal } from '../../../node/broker/base/refusal.ts';
import { ClientHistory } from '../../../node/plugins/mqtt/history.ts';
import { TopicMapping } from '../../../node/plugins/mqtt/mapping/topic-mapping.ts';
import type { ConnectedSession } from '../../../node/plugins/mqtt/session/connected-session.ts';
import { NodeSessions } from '../../../node/plugins/mqtt/session/node-sessions.ts';
import { message } from '../../broker/support/messages.ts';
import type { BrokerWorld } from './broker-world.ts';
import type { SimNode } from './sim-node.ts';

export const EXCHANGE = 'amq.topic';
export const TOPIC = 'presence';
/** A device gives up a CONNECT after this time. */
const PATIENCE_MS = 10_000;

export interface DeviceConnection {
  /** Resolves with whether the device got CONNACK. */
  readonly accepted: Promise<boolean>;
  /** Closes the socket without DISCONNECT. */
  leave(): void;
}

export class SimDevices implements Disposable {
  private readonly world: BrokerWorld;
  private readonly sessions = new Map<SimNode, NodeSessions>();
  private readonly running = new AsyncLocalStorage<SimNode>();
  private readonly realTimers = { setTimeout, clearTimeout };

  constructor(world: BrokerWorld, nodes: readonly SimNode[]) {
    this.world = world;
    world.hasFrontEnds = true;
    Object.assign(globalThis, {
      setTimeout: (run: () => void, delayMs: number, ...rest: []) => {
        const node = this.running.getStore();
        if (node === undefined) return this.realTimers.setTimeout(run, delayMs, ...rest);
        const timer = { isCleared: false, unref: () => timer };
        node.after(delayMs, () => timer.isCleared || this.running.run(node, run));
        return timer;
      },
      clearTimeout: (timer?: NodeJS.Timeout | { isCleared: boolean }) => {
        if (timer && 'isCleared' in timer) timer.isCleared = true;
        else this.realTimers.clearTimeout(timer);
      },
    });
    for (const node of nodes) this.running.run(node, () => this.serve(node));
  }

  [Symbol.dispose](): void {
    Object.assign(globalThis, this.realTimers);
    this.running.disable();
  }

  /** The will is `NAME offline`, and the first message is `NAME online`. */
  connect(node: SimNode, clientId: string, name: string, expirySeconds: number): DeviceConnection {
    const { promise: accepted, resolve } = Promise.withResolvers<boolean>();
    const post = (run: () => unknown): void => node.post(0.1, () => this.running.run(node, run));
    let session: ConnectedSession | null = null;
    let isAccepted = false;
    let isGivenUp = false;
    const end = (): void => {
      client.hasLeft = true;
      void session?.close({ isWillDue: isAccepted, expirySeconds });
      session = null;
    };
    const client = { hasLeft: false, consume: async () => {}, stopConsuming() {}, onTakenOver: end, fail: end };
    const leave = (): void => {
      isGivenUp = true;
      resolve(false);
      post(end);
    };
    post(async () => {
      const { session: broker } = this.world.connectTo(this.world.brokerOf(node)!);
      const payload = Buffer.from(`${name} offline`);
      const will = { topic: TOPIC, qos: 1, isRetain: false, properties: {}, payload } as const;
      const request = { broker, clientId, isIdAssigned: false, isCleanStart: false, expirySeconds, will };
      try {
        session = await this.sessions.get(node)!.open(request, client);
      } catch (error) {
        if (!(error instanceof Refusal)) this.world.fail(error);
        return resolve(false);
      }
      isAccepted = !client.hasLeft;
      resolve(isAccepted);
      if (!isAccepted) return end();
      if (isGivenUp) return;
      const publisher = broker.createPublisher({ onPublishDone() {}, onPublisherFlow() {} }, 1);
      const route = publisher.route(EXCHANGE, TOPIC);
      if (route instanceof Refusal) throw route;
      publisher.publish(route, message(EXCHANGE, TOPIC, { deliveryMode: 2, body: `${name} online` }), 1);
    });
    this.world.after(PATIENCE_MS, () => isAccepted || leave());
    return { accepted, leave };
  }

  /** Stops the sessions of a node whose devices have left, and then ends its process. */
  stop(node: SimNode): void {
    node.post(0.2, () => this.running.run(node, () => this.sessions.get(node)!.stop()).then(() => node.kill()));
  }

  private serve(node: SimNode): void {
    const { process, broker, metadata: part } = this.world.brokerOf(node)!;
    const driver = part.member.metadata;
    const metadata: MetadataClient = {
      view: driver.view,
      get appliedIndex() {
        return driver.appliedIndex;
      },
      propose: (command) => driver.propose(command),
      catchUp: () => driver.catchUp(),
      subscribe: (listener) =>
        driver.subscribe({ onChanges: AsyncLocalStorage.bind(listener.onChanges.bind(listener)) }),
    };
    const questions = new PeerQuestions(process.network);
    const sessions = new NodeSessions({
      ...process,
      broker: broker!,
      metadata,
      access: { isDeleted: () => false },
      questions: {
        ask: (nodeId, question) => questions.ask(nodeId, question),
        serveAbout: (subject, answer) => questions.serveAbout(subject, AsyncLocalStorage.bind(answer)),
      },
      retained: { store: () => this.world.fail(new Error('these wills are not retained')) },
      mapping: new TopicMapping(false),
      exchange: EXCHANGE,
      durableQueueType: 'classic',
      expirySecondsMax: null,
      history: new ClientHistory(process.time),
      log: { info() {}, warning() {} },
    });
    sessions.start();
    this.sessions.set(node, sessions);
  }
}
