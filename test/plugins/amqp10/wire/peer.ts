/** A client that sends single frames, for sequences that no library produces on request. It uses channel 0. */
import assert from 'node:assert/strict';
import { connect, type Socket } from 'node:net';
import type { StartNodeOptions } from '../../../../node/index.ts';
import type { Operable } from '../../../../node/wiring/node-options.ts';
import {
  type Composite,
  type CompositeName,
  codeOf,
  composite,
  fieldsOf,
} from '../../../../proto/amqp10/composites.ts';
import {
  AMQP_HEADER,
  encodeFrame,
  FrameParser,
  FrameType,
  SASL_HEADER,
} from '../../../../proto/amqp10/frame-parser.ts';
import { encodeValues } from '../../../../proto/amqp10/value-writer.ts';
import { Descriptor, described, descriptorName, typed, type Value } from '../../../../proto/amqp10/values.ts';
import { list } from '../../../proto/amqp10/client-frames.ts';
import { Inbox } from '../../../support/raw-client/inbox.ts';
import { WAIT_MS_MAX } from '../../../support/wait-for.ts';
import { amqpClient } from '../../management/objects/support.ts';
import { startApiNode } from '../../management/support/api.ts';

type Name = keyof typeof Descriptor;

interface Frame {
  readonly name: string;
  readonly value: Value;
  /** The contents of the fields, without their types. */
  readonly fields: readonly unknown[];
  readonly payload: Buffer;
}

export { list };

export function data(body: string | Buffer): Buffer {
  return encodeValues(described(Descriptor.data, typed('binary', Buffer.from(body))));
}

/** Starts a node, with a client of AMQP 0-9-1 that fills and counts queues. */
export async function startWireNode(
  context: Parameters<typeof startApiNode>[0],
  config: StartNodeOptions['config'] = {},
) {
  const operables: Operable[] = [];
  const started = await startApiNode(context, { config, testing: { onOperable: (it) => void operables.push(it) } });
  const port = started.node.ports.amqp!;
  const { channel } = await amqpClient(port, '/');
  const queueOf = async (bodies: readonly string[] = [], args = {}) => {
    const { queue } = await channel.assertQueue('', { arguments: args });
    for (const body of bodies) channel.sendToQueue(queue, Buffer.from(body));
    await channel.waitForConfirms();
    return queue;
  };
  const readyIn = async (queue: string) => (await channel.checkQueue(queue)).messageCount;
  return { ...started, alarms: operables[0]!.alarms, port, channel, queueOf, readyIn };
}

export class Peer {
  readonly socket: Socket;
  window = 1_000_000;
  private readonly inbox = new Inbox<Frame>();
  private receivedCount = 0;

  constructor(port: number) {
    const parser: FrameParser = new FrameParser(
      {
        onHeader: () => {},
        onFrame: (_type, _channel, body) => {
          const value = body.value();
          assert.ok(value?.type === 'described' && value.value[1]?.type === 'list');
          const name = descriptorName(codeOf(value));
          const fields = value.value[1].value.map((field) => field?.value ?? null);
          parser.expectsHeader = name === 'sasl-outcome';
          this.inbox.put({ name, value, fields, payload: body.bytes.subarray(body.at, body.end) });
        },
      },
      2 ** 20,
    );
    this.socket = connect({ host: '127.0.0.1', port, noDelay: true });
    this.socket.on('data', (chunk: Buffer) => parser.push(chunk));
    this.socket.on('error', () => {}).on('close', () => this.inbox.end('closed'));
  }

  /** Sends the whole handshake without waiting, and reads the answers up to `open`. */
  static async open(port: number, open: Partial<Composite<'open'>> = {}): Promise<Peer> {
    const peer = new Peer(port);
    const init = encodeFrame(0, composite('sasl-init', { mechanism: 'ANONYMOUS' }), FrameType.sasl);
    peer.socket.write(Buffer.concat([SASL_HEADER, init, AMQP_HEADER, encodeFrame(0, composite('open', open))]));
    for (const name of ['sasl-mechanisms', 'sasl-outcome', 'open'] as const) await peer.next(name);
    return peer;
  }

  static async begin(port: number, open: Partial<Composite<'open'>> = {}): Promise<Peer> {
    const peer = await Peer.open(port, open);
    peer.send(list('begin', null, 0xffff_fffe, peer.window, 1000));
    await peer.next('begin');
    return peer;
  }

  send(performative: Value, payload: Buffer = Buffer.alloc(0), channel = 0): void {
    const frame = Buffer.concat([encodeFrame(channel, performative), payload]);
    frame.writeUInt32BE(frame.length);
    this.socket.write(frame);
  }

  /** Returns the next frame, which must have this name. Flows are skipped unless one is expected. */
  async next(name: Name): Promise<Frame> {
    const frame = await this.inbox.take(name, WAIT_MS_MAX);
    if (frame.name === 'flow' && name !== 'flow') return this.next(name);
    assert.equal(frame.name, name);
    if (name === 'transfer') this.receivedCount++;
    return frame;
  }

  async read<N extends CompositeName>(name: N): Promise<Composite<N>> {
    return fieldsOf(name, (await this.next(name)).value);
  }

  async error(name: 'detach' | 'end' | 'close'): Promise<string> {
    const { condition, description } = fieldsOf('error', (await this.read(name)).error);
    return `${condition}: ${description}`;
  }

  /** Attaches a link with handle 0. @param queue null for the anonymous relay */
  async sender(queue: string | null, more: Partial<Composite<'attach'>> = {}): Promise<this> {
    const target = composite('target', { address: queue && `/queues/${queue}` });
    this.send(composite('attach', { name: 's', handle: 0, isReceiver: false, target, ...more }));
    if ((await this.read('attach')).target !== null) await this.next('flow');
    return this;
  }

  /** Attaches a link with handle 1. */
  async receiver(queue: string, more: Partial<Composite<'attach'>> = {}): Promise<this> {
    const source = composite('source', { address: `/queues/${queue}` });
    this.send(composite('attach', { name: 'r', handle: 1, isReceiver: true, source, ...more }));
    await this.next('attach');
    return this;
  }

  transfer(id: number | null, payload: Buffer, { settled = false, more = false, aborted = false } = {}): void {
    this.send(
      list('transfer', 0, id, typed('binary', Buffer.from('t')), 0, settled, more, null, null, false, aborted),
      payload,
    );
  }

  credit(deliveryCount: number, credit: number, { drain = false, echo = false, handle = 1 } = {}): void {
    this.send(list('flow', this.receivedCount, this.window, 0, 1000, handle, deliveryCount, credit, null, drain, echo));
  }

  /** Reads a link's flow, and returns its delivery count, credit, available messages and drain flag. */
  async linkState(): Promise<readonly unknown[]> {
    return (await this.next('flow')).fields.slice(5);
  }

  /** Reads the outcomes of `count` messages, as `ID OUTCOME`. */
  async outcomes(count: number): Promise<string[]> {
    const outcomes: string[] = [];
    while (outcomes.length < count) {
      const { first, last, state } = await this.read('disposition');
      for (let id = first; id <= (last ?? first); id++) outcomes.push(`${id} ${descriptorName(codeOf(state))}`);
    }
    return outcomes;
  }

  /** Reads messages with bodies of one character. */
  async letters(count: number): Promise<string> {
    let letters = '';
    while (letters.length < count) letters += (await this.next('transfer')).payload.subarray(-1);
    return letters;
  }
}
