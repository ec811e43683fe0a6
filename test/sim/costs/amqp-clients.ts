/** Publishers and consumers that speak AMQP 0-9-1 with the real front-end of a simulated node. */
import assert from 'node:assert/strict';
import { amqp091 } from '../../../node/amqp091/protocol.ts';
import { FirstBytes } from '../../../node/network/accept/first-bytes.ts';
import type { FrontEndContext } from '../../../node/network/front-end-context.ts';
import { FrameParser } from '../../../proto/amqp091/frame-parser.ts';
import { methodFrame } from '../../../proto/amqp091/frame-writer.ts';
import { decodeMethod } from '../../../proto/amqp091/method-codec.ts';
import type { Method } from '../../../proto/amqp091/methods.generated.ts';
import { allCapabilities, contextOf, PROTOCOL_HEADER, publishFrames, startOk } from '../../amqp091/support/client.ts';
import { FakeSocket } from '../../amqp091/support/fakes.ts';
import type { BrokerWorld } from '../support/broker-world.ts';
import type { SimNode } from '../support/sim-node.ts';

/** From the node to the client, and from the client to the node. */
const FLIGHT_MS = 0.1;
const BODY = 'x'.repeat(1024);

export class FrontEnd {
  private readonly node: SimNode;
  private readonly context: FrontEndContext;

  constructor(world: BrokerWorld, node: SimNode) {
    const part = world.brokerOf(node)!;
    this.node = node;
    this.context = contextOf(part.broker!, world.connectTo(part).timers, part.process.turn);
  }

  /**
   * Opens a publisher with confirms. `onConfirm` gets the delivery tag, at first 0.
   * @returns a function that publishes a persistent message
   */
  publisher(onConfirm: (tag: number) => void): (queue: string) => void {
    const send = this.connect([{ name: 'confirm.select', noWait: false }], (method) => {
      if (method.name === 'confirm.select-ok') onConfirm(0);
      else if (method.name === 'basic.ack') onConfirm(Number(method.deliveryTag));
    });
    return (routingKey) => send(publishFrames(1, BODY, { routingKey, properties: { deliveryMode: 2 } }));
  }

  consume(queue: string, prefetchCount: number, ackEvery: number, onDelivery: () => void): void {
    const flags = { noLocal: false, noAck: false, exclusive: false, noWait: false };
    const requests: readonly Method[] = [
      { name: 'basic.qos', prefetchSize: 0, prefetchCount, global: false },
      { name: 'basic.consume', queue, consumerTag: '', arguments: [], ...flags },
    ];
    const send = this.connect(requests, (method) => {
      if (method.name !== 'basic.deliver') return;
      onDelivery();
      const { deliveryTag } = method;
      if (Number(deliveryTag) % ackEvery > 0) return;
      send(methodFrame(1, { name: 'basic.ack', deliveryTag, multiple: ackEvery > 1 }));
    });
  }

  /** Logs in, and sends `requests` on channel 1. Returns a function that sends further frames. */
  connect(requests: readonly Method[], onMethod: (method: Method) => void): (bytes: Buffer) => void {
    const socket = new FakeSocket();
    const unsent: Buffer[] = [];
    const send = (bytes: Buffer): void => {
      if (unsent.push(bytes) === 1) this.node.post(FLIGHT_MS, () => socket.receive(Buffer.concat(unsent.splice(0))));
    };
    const answer = (method: Method): void => {
      assert.doesNotMatch(method.name, /\.(close|nack|cancel)$/);
      if (method.name === 'connection.start') send(methodFrame(0, startOk('guest', 'guest', allCapabilities)));
      else if (method.name === 'connection.tune') {
        send(methodFrame(0, { ...method, name: 'connection.tune-ok', heartbeat: 0 }));
        send(methodFrame(0, { name: 'connection.open', virtualHost: '/' }));
      } else if (method.name === 'connection.open-ok') {
        for (const request of [{ name: 'channel.open' } as const, ...requests]) send(methodFrame(1, request));
      } else onMethod(method);
    };
    const parser = clientParser(answer);
    socket.write = (pieces, onWritten) => {
      const bytes = Buffer.concat(pieces);
      onWritten();
      this.node.post(FLIGHT_MS, () => parser.push(bytes));
    };
    FirstBytes.take(socket, [amqp091(this.context)], this.context);
    send(PROTOCOL_HEADER);
    return send;
  }
}

function clientParser(onMethod: (method: Method) => void): FrameParser {
  const ignore = (): void => {};
  return new FrameParser(
    {
      onMethod: (_channel, ...fields) => onMethod(decodeMethod(...fields)!),
      onHeader: ignore,
      onBody: ignore,
      onHeartbeat: ignore,
      onPublish: ignore,
    },
    131_072,
  );
}
