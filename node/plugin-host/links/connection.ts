/**
 * The client side of an AMQP 0-9-1 connection, for one run of a task: handshake, heartbeats and channels. Invalid input
 * of the broker ends only this connection.
 */
import { findField } from '../../../proto/amqp091/field-table.ts';
import { encodeTable } from '../../../proto/amqp091/field-table-codec.ts';
import { FrameParser, type FrameSink } from '../../../proto/amqp091/frame-parser.ts';
import { HEARTBEAT_FRAME_BYTES, writeHeartbeatFrame } from '../../../proto/amqp091/frame-writer.ts';
import { decodeMethod } from '../../../proto/amqp091/method-codec.ts';
import type { Method } from '../../../proto/amqp091/methods.generated.ts';
import { fieldTable, plainTable } from '../../../proto/amqp091/plain-table.ts';
import { errorText } from '../../../proto/base/text/error-text.ts';
import { isOwnCluster, OWN_CLUSTER_TEXT } from '../../amqp091/server-properties.ts';
import type { ClientSocket, SocketListener } from '../../network/client-socket.ts';
import type { ProductInfo } from '../../network/front-end-context.ts';
import type { BufferPool } from '../../network/output/buffer-pool.ts';
import { Outbox, type OutboxOwner } from '../../network/output/outbox.ts';
import type { TaskRun } from '../tasks/task-run.ts';
import { BrokerError, type ChannelUser, LinkChannel, NORMAL_CLOSE } from './channel.ts';
import type { ParsedUri } from './uri.ts';

export const PROTOCOL_HEADER = Buffer.from('AMQP\0\0\x09\x01', 'latin1');
const FRAME_MAX = 131_072;
const FRAME_MIN = 4096;
/** RabbitMQ sends properties in one frame, whatever their size. */
const RECEIVED_FRAME_MAX = 16 * 1024 * 1024;
/** For each step. */
const HANDSHAKE_MS = 10_000;
const HEARTBEAT_SECONDS = 10;
/** There are two ticks in each heartbeat interval. */
const SILENT_TICKS_MAX = 4;
const CAPABILITIES = {
  publisher_confirms: true,
  consumer_cancel_notify: true,
  'basic.nack': true,
  'connection.blocked': true,
  authentication_failure_close: true,
  // Another Warren then confirms a duplicate. The flow would take a nack for a full queue, and repeat the message.
  confirmed_duplicates: true,
  // Another Warren then says whether an exchange that returns a message has a binding. AMQP has no such question.
  unbound_returns: true,
};

export class LinkConnection implements FrameSink, SocketListener, OutboxOwner {
  readonly run: TaskRun;
  readonly uri: string;
  readonly outbox: Outbox;
  readonly channels = new Map<number, LinkChannel>();
  clusterName = '';
  clusterId: string | null = null;
  frameMax = FRAME_MAX;
  /** True for a connection inside the process. */
  isLocal = false;
  /** True during an alarm of the broker. */
  isBlocked = false;
  /** Called once, unless the task has closed the connection. If it is set, the users of the channels are told too. */
  onLost: ((error: BrokerError) => void) | null = null;
  private readonly socket: ClientSocket;
  private readonly parser = new FrameParser(this, RECEIVED_FRAME_MAX);
  private readonly control = new LinkChannel(this, 0, null);
  private readonly forget: () => void;
  private channelMax = 65_535;
  private lastNumber = 0;
  private silentTicks = 0;
  private hasInput = false;

  constructor(run: TaskRun, uri: string, socket: ClientSocket, buffers: BufferPool) {
    this.run = run;
    this.uri = uri;
    this.socket = socket;
    this.outbox = new Outbox(socket, buffers, run.context.broker.turn, this);
    this.channels.set(0, this.control);
    socket.listen(this);
    this.forget = run.onEnd(() => this.close());
  }

  /** Logs in, after the protocol header has been sent. @param own refuses a server of this cluster @throws BrokerError */
  async open(
    { user, password, query, host }: ParsedUri,
    vhost: string,
    properties: Readonly<Record<string, string | boolean>>,
    own: ProductInfo | null = null,
  ): Promise<void> {
    const { control } = this;
    this.isLocal = host === null;
    const withinMs = Number(query.get('connection_timeout') ?? HANDSHAKE_MS);
    const call = (method: Method | null) => control.call(method, withinMs);
    const start = await call(null);
    if (start.name !== 'connection.start') throw this.fail(`unexpected ${start.name}`);
    if (own !== null && isOwnCluster(own, plainTable(start.serverProperties))) throw this.fail(OWN_CLUSTER_TEXT);
    const cluster = findField(start.serverProperties, 'cluster_name');
    this.clusterName = cluster?.t === 'S' ? cluster.v : 'unknown';
    const id = findField(start.serverProperties, 'broker_cluster_id');
    this.clusterId = id?.t === 'S' ? id.v : null;
    const wanted = query.has('auth_mechanism') ? query.getAll('auth_mechanism') : ['plain', 'amqplain'];
    const mechanism = wanted.map((it) => it.toUpperCase()).find((it) => start.mechanisms.split(' ').includes(it));
    if (mechanism === undefined) throw this.fail(`auth_mechanism: expected one of ${start.mechanisms}`);
    const amqPlain = encodeTable(fieldTable({ LOGIN: user, PASSWORD: password })).subarray(4);
    const tune = await call({
      name: 'connection.start-ok',
      clientProperties: fieldTable({ product: 'Warren', ...properties, capabilities: CAPABILITIES }),
      mechanism,
      response:
        mechanism === 'AMQPLAIN' ? amqPlain : Buffer.from(mechanism === 'PLAIN' ? `\0${user}\0${password}` : ''),
      locale: 'en_US',
    });
    if (tune.name !== 'connection.tune') throw this.fail(`unexpected ${tune.name}`);
    this.channelMax = tune.channelMax || this.channelMax;
    const limits = [tune.frameMax, Number(query.get('frame_max')), FRAME_MAX];
    this.frameMax = Math.max(FRAME_MIN, Math.min(...limits.filter((limit) => limit > 0)));
    const heartbeat = host === null ? 0 : Number(query.get('heartbeat') ?? HEARTBEAT_SECONDS);
    control.send({ name: 'connection.tune-ok', channelMax: tune.channelMax, frameMax: this.frameMax, heartbeat });
    const opened = await call({ name: 'connection.open', virtualHost: vhost });
    if (opened.name !== 'connection.open-ok') throw this.fail(`unexpected ${opened.name}`);
    if (heartbeat > 0) this.tick(heartbeat);
  }

  /** Why the connection has ended. */
  get error(): BrokerError | null {
    return this.control.error;
  }

  /** The channel can be used immediately. */
  openChannel(user: ChannelUser | null = null): LinkChannel {
    // Numbers are used in turn, because RabbitMQ can send a second channel.close for a number that is already free.
    let number = this.lastNumber % this.channelMax;
    for (let tried = 0; tried < this.channelMax && this.channels.has(number + 1); tried++) {
      number = (number + 1) % this.channelMax;
    }
    if (this.channels.has(++number)) throw new BrokerError(`${this.uri}: all ${this.channelMax} channels are in use`);
    this.lastNumber = number;
    const channel = new LinkChannel(this, number, user);
    channel.error = this.control.error;
    this.channels.set(number, channel);
    channel.tell({ name: 'channel.open' });
    return channel;
  }

  close(): void {
    this.onLost = null;
    this.control.send({ name: 'connection.close', ...NORMAL_CLOSE });
    this.fail('the connection is closed');
  }

  fail(text: string, code = 0): BrokerError {
    if (this.control.error !== null) return this.control.error;
    const error = new BrokerError(`${this.uri}: ${text}`, code);
    const channels = [...this.channels.values()];
    for (const channel of channels) channel.end(error);
    this.forget();
    this.outbox.end();
    this.outbox.close();
    this.socket.destroy();
    if (this.onLost === null) return error;
    this.onLost(error);
    for (const channel of channels) channel.lose(error);
    return error;
  }

  private tick(seconds: number): void {
    const { outbox } = this;
    if (this.control.error !== null) return;
    if (this.silentTicks++ > SILENT_TICKS_MAX) {
      this.fail(`no heartbeat for ${2 * seconds} s`);
      return;
    }
    if (outbox.unsentBytes === 0) {
      outbox.reserve(HEARTBEAT_FRAME_BYTES);
      writeHeartbeatFrame(outbox.buffer, outbox.at);
      outbox.wrote(HEARTBEAT_FRAME_BYTES);
    }
    this.run.after(seconds * 500, () => this.tick(seconds));
  }

  onData(chunk: Buffer): void {
    if (this.control.error !== null) return;
    this.silentTicks = 0;
    try {
      if (!this.hasInput && chunk[0] !== 1) throw new Error('the port does not speak AMQP 0-9-1, or needs amqps');
      this.hasInput = true;
      this.parser.push(chunk);
    } catch (fault) {
      this.fail(errorText(fault)); // a fault of the broker
    }
  }

  onMethod(number: number, classId: number, methodId: number, bytes: Buffer, start: number, end: number): void {
    const method = decodeMethod(classId, methodId, bytes, start, end);
    if (method === null) throw new Error(`unknown method ${classId}.${methodId}`);
    if (method.name === 'connection.close') {
      this.control.send({ name: 'connection.close-ok' });
      this.fail(method.replyText, method.replyCode);
    } else if (method.name === 'connection.blocked' || method.name === 'connection.unblocked') {
      this.isBlocked = method.name === 'connection.blocked';
      if (method.name === 'connection.blocked') this.run.warn(`${this.uri} has blocked publishers: ${method.reason}`);
    } else this.channels.get(number)?.onMethod(method);
  }

  onHeader(number: number, bytes: Buffer, start: number, end: number): void {
    this.channels.get(number)?.onHeader(bytes, start, end);
  }

  onBody(number: number, bytes: Buffer, start: number, end: number): void {
    this.channels.get(number)?.onBody(bytes, start, end);
  }

  onPublish(): void {
    throw new Error('unexpected basic.publish');
  }

  onEnd(): void {
    this.fail('the broker has closed the connection');
  }

  onClosed(cause: string): void {
    this.fail(`the connection was lost: ${cause}`);
  }

  onOutputOverflow(): void {
    this.fail('the broker does not read');
  }

  borrow(): boolean {
    return false;
  }

  onHeartbeat(): void {}
  onOutputFlow(): void {}
  onAnswerFlow(): void {}
  onSent(): void {}
}
