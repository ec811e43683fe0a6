/**
 * The session of a client that has logged in to the listener of a third party. Operators see it as a connection with one
 * channel. Calls wait in one line, so a call that waits for a backend or an alarm is not overtaken.
 */
import { whenDecided } from '../../access/access.ts';
import { ConfirmedPublisher } from '../../admin/messages/confirmed-publisher.ts';
import type { AlarmListener } from '../../broker/alarms/alarm-board.ts';
import { Refusal } from '../../broker/base/refusal.ts';
import type { ChannelStatus } from '../../broker/front-end/front-end.ts';
import { PublishResult, type Session } from '../../broker/front-end/session.ts';
import { MessageValidator } from '../../broker/publishing/message-validator.ts';
import { CHANNEL_NUMBER, type OwnStatus, runningState, SingleChannelClient } from '../../network/connection-status.ts';
import type * as api from '../../plugin-api/index.ts';
import type { PluginConnection } from './connection.ts';
import { PluginConsumer } from './consumer.ts';
import { argumentsOf, bodyOf, encoded, invalid, objectOf, shortText } from './values.ts';

/** Limits for calls that have not resolved yet, in case the plugin does not wait for them. */
const CALLS_MAX = 10_000;
const CALL_BYTES_MAX = 64 * 1024 * 1024;
const CONSUMERS_MAX = 1000;
const PREFETCH_MAX = 65_535;

export class PluginChannel extends SingleChannelClient implements AlarmListener {
  readonly connection: PluginConnection;
  readonly session: Session;
  readonly consumers = new Set<PluginConsumer>();
  /** Numbers the consumer tags. */
  consumersSoFar = 0;
  /** Resolves when all calls so far have been executed. Publishes may still wait for their confirms. */
  whenExecuted: Promise<unknown> = Promise.resolve();
  private readonly mechanism: string;
  private readonly confirmed: ConfirmedPublisher;
  private readonly validator: MessageValidator;
  private callCount = 0;
  private callBytes = 0;
  /** Set while a publish waits for the end of an alarm or of back-pressure. */
  private held: { readonly what: string; readonly sinceMs: number; wake(): void } | null = null;

  /** The object for the plugin, which has no other members. */
  readonly api: api.Channel = {
    declareQueue: (name, options = {}) =>
      this.call(async () => {
        const request = { ...declarationOf(name, options), isExclusive: options.isExclusive === true };
        return (await this.session.declareQueue(request)).definition.name;
      }),
    declareExchange: (name, type, options = {}) =>
      this.call(() =>
        this.session.declareExchange({
          ...declarationOf(name, options),
          type: shortText('type', type),
          isInternal: false,
        }),
      ),
    bind: (binding) =>
      this.call(() =>
        this.session.bind({
          source: shortText('exchange', objectOf('binding', binding).exchange),
          destinationKind: 'queue',
          destination: shortText('queue', binding.queue),
          routingKey: shortText('routingKey', binding.routingKey),
          arguments: argumentsOf(binding.arguments),
        }),
      ),
    mayRoute: (exchange, routingKey) =>
      this.call(async () => {
        const { publisher } = this.confirmed;
        const route = publisher.route(shortText('exchange', exchange), shortText('routingKey', routingKey));
        if (route instanceof Refusal) throw route;
        return publisher.wouldRoute(route, null);
      }),
    publish: (message) => this.publish(message).catch(this.connection.rethrow),
    consume: (queue, options, onDelivery) =>
      this.call(() => this.consume(queue, objectOf('options', options).prefetch, onDelivery)),
  };

  constructor(connection: PluginConnection, session: Session, mechanism: string) {
    const { node, socket, transport } = connection;
    super(node.broker.clock, session.identity, transport, {
      get receivedBytes() {
        return socket.bytesRead;
      },
      get sentBytes() {
        return socket.bytesWritten ?? 0;
      },
      receivedFrames: 0,
      sentFrames: 0,
    });
    this.connection = connection;
    this.session = session;
    this.mechanism = mechanism;
    this.confirmed = new ConfirmedPublisher(session, CHANNEL_NUMBER);
    this.validator = new MessageValidator(session.identity.user, session.identity.tags, session.stamp);
    socket.on('drain', () => {
      for (const consumer of this.consumers) consumer.updateFlow();
    });
    node.broker.alarms.subscribe(this);
    node.broker.connections.add(this);
  }

  close(text: string): void {
    this.connection.close(text);
  }

  /** Called once, when the connection has ended. */
  end(): void {
    const { broker } = this.connection.node;
    broker.connections.remove(this);
    broker.alarms.unsubscribe(this);
    for (const consumer of this.consumers) consumer.close();
    this.confirmed.close();
    this.held?.wake();
    void this.session.close();
  }

  onAlarm(): void {
    this.held?.wake();
  }

  /** Executes a call after the earlier ones. `execute` is repeated after `Undecided`. */
  private call<Result>(execute: () => Promise<Result>): Promise<Result> {
    const counted = async (): Promise<Result> => {
      const finish = this.count(0);
      return this.inTurn(execute).finally(finish);
    };
    return counted().catch(this.connection.rethrow);
  }

  private inTurn<Result>(execute: () => Promise<Result>): Promise<Result> {
    const checked = (): Promise<Result> => {
      this.connection.checkOpen();
      return execute();
    };
    const result = this.whenExecuted.then(() => whenDecided(checked));
    this.whenExecuted = result.catch(() => {}); // the caller gets the error
    return result;
  }

  /** Counts an unfinished call, and returns the function that finishes it. @throws Refusal */
  private count(bytes: number): () => void {
    if (this.callCount >= CALLS_MAX || this.callBytes >= CALL_BYTES_MAX) {
      throw new Refusal('limit-reached', `the channel has ${CALLS_MAX} unfinished calls or ${CALL_BYTES_MAX} bytes`);
    }
    this.callCount++;
    this.callBytes += bytes;
    return () => {
      this.callCount--;
      this.callBytes -= bytes;
    };
  }

  private async publish(outgoing: api.OutgoingMessage): Promise<api.PublishOutcome> {
    const { counters } = this.channel;
    const exchange = shortText('exchange', objectOf('message', outgoing).exchange);
    const routingKey = shortText('routingKey', outgoing.routingKey);
    const properties = encoded('properties and headers', outgoing);
    const body = bodyOf(outgoing, this.connection.node.settings.maxMessageBytes);
    const finish = this.count(properties.length + body.length);
    try {
      // The confirm is wrapped, so that the next call does not wait for it.
      const { confirm } = await this.inTurn(async () => {
        await this.whenFree();
        const route = this.confirmed.publisher.route(exchange, routingKey);
        if (route instanceof Refusal) throw route;
        const message = this.validator.admitParts(route.address, properties, body);
        const refusal = this.confirmed.publisher.extraKeysRefusal(route, message.extraRoutingKeys);
        if (refusal !== null) throw refusal;
        counters.publish++;
        counters.publishToConfirm++;
        return { confirm: this.confirmed.publish(route, message) };
      });
      const result = await confirm;
      counters.confirm++;
      if (result === PublishResult.accepted) return 'confirmed';
      if (result === PublishResult.rejected) return 'rejected';
      counters.returned++;
      return 'unroutable';
    } catch (refusal) {
      if (this.connection.signal.aborted) return 'rejected';
      throw refusal;
    } finally {
      finish();
    }
  }

  /** Waits for the end of alarms and back-pressure. @throws Refusal if the connection has ended */
  private async whenFree(): Promise<void> {
    const { alarms, clock } = this.connection.node.broker;
    while (!this.connection.signal.aborted && (alarms.reason !== null || !this.confirmed.isOpen)) {
      await new Promise<void>((wake) => {
        this.held = { what: alarms.reason ?? 'a queue', sinceMs: this.held?.sinceMs ?? clock.wallMs(), wake };
        if (!this.confirmed.isOpen) void this.confirmed.whenOpen.then(wake);
      });
    }
    this.held = null;
    this.connection.checkOpen();
  }

  private async consume(name: string, prefetch: number, onDelivery: api.DeliveryHandler): Promise<api.Consumer> {
    if (!Number.isInteger(prefetch) || prefetch < 1 || prefetch > PREFETCH_MAX) {
      throw invalid('prefetch', `an integer from 1 to ${PREFETCH_MAX}`);
    }
    const max = Math.min(this.connection.node.settings.channelConsumersMax, CONSUMERS_MAX);
    if (this.consumers.size >= max) throw new Refusal('limit-reached', `the connection has ${max} consumers`);
    this.session.checkRoom('consumer');
    const queue = this.session.queueForReading(shortText('queue', name));
    const consumer = new PluginConsumer(this, queue, prefetch, onDelivery);
    await consumer.subscribe().catch((refusal: unknown) => {
      consumer.close();
      throw refusal;
    });
    return { cancel: () => consumer.close('closed') };
  }

  protected describe(): OwnStatus {
    const { node, protocol, socket } = this.connection;
    const { peerBlock } = this.confirmed;
    const held = peerBlock ?? this.held;
    return {
      protocol,
      authMechanism: this.mechanism,
      state: runningState(node.broker.alarms.reason !== null || peerBlock !== null, held !== null),
      heldBy: held === null ? null : { what: held.what, sinceMs: held.sinceMs },
      sendPendingBytes: socket.writableLength,
      clientProperties: {},
    };
  }

  protected describeChannel(): Partial<ChannelStatus> {
    const { publishToConfirm, confirm } = this.channel.counters;
    return {
      consumers: this.consumers.size,
      unsettled: [...this.consumers].reduce((sum, consumer) => sum + consumer.unsettledCount, 0),
      unconfirmed: publishToConfirm - confirm,
      state: this.held === null ? 'running' : 'flow',
    };
  }
}

function declarationOf(name: string, options: api.DeclareOptions) {
  return {
    name: shortText('name', name),
    isPassive: false,
    isDurable: objectOf('options', options).isDurable !== false,
    isAutoDelete: options.isAutoDelete === true,
    arguments: argumentsOf(options.arguments),
  };
}
