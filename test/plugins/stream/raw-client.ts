/** A client of the stream protocol that sends any frame, and keeps the frames that it receives. */
import assert from 'node:assert/strict';
import { connect, type Socket } from 'node:net';
import { crc32 } from 'node:zlib';
import { CHUNK_HEADER_BYTES, ChunkField, chunkEntryEnd } from '../../../proto/stream/chunk.ts';
import { FrameParser } from '../../../proto/stream/frame-parser.ts';
import { Code, FrameReader, FrameWriter, Key, RESPONSE } from '../../../proto/stream/frames.ts';
import { WAIT_MS_MAX } from '../../support/wait-for.ts';

/** A string, an array of strings, properties, or bytes that are written as they are. */
export type Field = string | readonly string[] | Readonly<Record<string, string>> | Buffer;

export interface Login {
  readonly user?: string;
  readonly password?: string;
  readonly mechanism?: string;
  readonly vhost?: string;
  readonly frameMax?: number;
  readonly heartbeat?: number;
}

export interface Delivery {
  readonly id: number;
  readonly firstOffset: number;
  readonly records: number;
  /** Messages and sub-entries, each with its head. */
  readonly entries: readonly Buffer[];
  readonly bodies: readonly string[];
}

const sized =
  (bytes: number) =>
  (value: number | bigint): Buffer =>
    Buffer.from(
      BigInt.asUintN(bytes * 8, BigInt(value))
        .toString(16)
        .padStart(bytes * 2, '0'),
      'hex',
    );
export const [u8, u16, u32, u64] = [sized(1), sized(2), sized(4), sized(8)];
export const [FIRST, LAST, NEXT] = [u16(1), u16(2), u16(3)];
export const atOffset = (offset: number | bigint): Buffer => Buffer.concat([u16(4), u64(offset)]);
export const message = (body: string | Buffer): Buffer =>
  Buffer.concat([u32(Buffer.byteLength(body)), Buffer.from(body)]);
export const plain = (user: string, password: string): Buffer => message(`\0${user}\0${password}`);

export function subEntry(records: number, data: Buffer, compression = 0, plainBytes = data.length): Buffer {
  return Buffer.concat([u8(0x80 | (compression << 4)), u16(records), u32(plainBytes), message(data)]);
}

export function frameOf(key: number, fields: readonly Field[] = [], version = 1): Buffer {
  const frame = new FrameWriter(key, version);
  for (const field of fields) {
    if (typeof field === 'string') frame.string(field);
    else if (Buffer.isBuffer(field)) frame.raw(field);
    else if (Array.isArray(field)) frame.strings(field);
    else frame.properties(field as Record<string, string>);
  }
  return frame.finish();
}

/** Returns Publish with consecutive ids. A string is the body of a message. With `filter`, it has version 2. */
export function publishFrame(
  id: number,
  firstId: number,
  entries: readonly (string | Buffer)[],
  filter?: string,
): Buffer {
  const fields = entries.flatMap((entry, i) => [
    u64(firstId + i),
    ...(filter === undefined ? [] : [filter]),
    typeof entry === 'string' ? message(entry) : entry,
  ]);
  return frameOf(Key.publish, [u8(id), u32(entries.length), ...fields], filter === undefined ? 1 : 2);
}

export class RawStreamClient {
  readonly socket: Socket;
  readonly unread: { readonly key: number; readonly frame: FrameReader }[] = [];
  /** The properties of the response to Open. */
  opened = new Map<string, string>();
  isClosed = false;
  private lastCorrelationId = 0;
  private readonly waiters = new Set<() => void>();

  constructor(to: number | Socket) {
    this.socket = typeof to === 'number' ? connect({ host: '127.0.0.1', port: to, noDelay: true }) : to;
    const parser = new FrameParser(
      {
        onFrame: (key, _version, bytes, start, end) =>
          this.unread.push({ key, frame: new FrameReader(bytes, start, end) }),
      },
      2 ** 30,
    );
    this.socket.on('data', (chunk: Buffer) => {
      parser.push(chunk);
      this.wake();
    });
    this.socket.on('error', () => {}); // 'close' follows
    this.socket.on('close', () => {
      this.isClosed = true;
      this.wake();
    });
  }

  static async connect(to: number | Socket, login: Login = {}): Promise<RawStreamClient> {
    const client = new RawStreamClient(to);
    assert.equal(await client.logIn(login), Code.ok);
    return client;
  }

  /** Returns the first code other than ok, or ok. */
  async logIn({ user = 'guest', password = 'guest', mechanism = 'PLAIN', ...rest }: Login): Promise<number> {
    await this.ok(Key.peerProperties, { product: 'raw client' });
    const authenticated = await this.code(Key.saslAuthenticate, mechanism, plain(user, password));
    if (authenticated !== Code.ok) return authenticated;
    await this.next(Key.tune);
    this.send(Key.tune | RESPONSE, u32(rest.frameMax ?? 0), u32(rest.heartbeat ?? 0));
    const response = await this.ask(Key.open, rest.vhost ?? '/');
    const code = response.u16();
    if (code === Code.ok) this.opened = response.properties();
    return code;
  }

  send(key: number, ...fields: readonly Field[]): void {
    this.socket.write(frameOf(key, fields));
  }

  /** Sends a request, and returns its response after the correlation id. */
  async ask(key: number, ...fields: readonly Field[]): Promise<FrameReader> {
    const correlationId = ++this.lastCorrelationId;
    this.send(key, u32(correlationId), ...fields);
    const response = await this.next(key | RESPONSE);
    assert.equal(response.u32(), correlationId);
    return response;
  }

  async code(key: number, ...fields: readonly Field[]): Promise<number> {
    return (await this.ask(key, ...fields)).u16();
  }

  /** Sends a request that must succeed, and returns its response after the code. */
  async ok(key: number, ...fields: readonly Field[]): Promise<FrameReader> {
    const response = await this.ask(key, ...fields);
    assert.equal(response.u16(), Code.ok, `code of request 0x${key.toString(16)}`);
    return response;
  }

  /** Creates a stream, and a publisher for it. */
  async createWithPublisher(stream: string, id = 0, name = ''): Promise<void> {
    await this.ok(Key.create, stream, {});
    await this.ok(Key.declarePublisher, u8(id), name, stream);
  }

  /** Publishes one frame, and waits for its confirms. */
  async publish(...[id, firstId, entries, filter]: Parameters<typeof publishFrame>): Promise<void> {
    this.socket.write(publishFrame(id, firstId, entries, filter));
    assert.deepEqual(
      await this.confirms(entries.length),
      entries.map((_, i) => firstId + i),
    );
  }

  async confirms(count: number): Promise<number[]> {
    const ids: number[] = [];
    while (ids.length < count) {
      const frame = await this.next(Key.publishConfirm);
      for (frame.take(5); frame.remaining > 0;) ids.push(frame.u64());
    }
    return ids;
  }

  /** Returns the publishing ids and codes of the next PublishError. */
  async errors(): Promise<number[][]> {
    const frame = await this.next(Key.publishError);
    frame.u8();
    return frame.array(() => [frame.u64(), frame.u16()]);
  }

  subscribe(id: number, stream: string, start: Buffer = FIRST, credit = 100, properties = {}): Promise<number> {
    return this.code(Key.subscribe, u8(id), stream, start, u16(credit), properties);
  }

  /** Returns the next Deliver of version 1, after checking its checksum. */
  async delivery(): Promise<Delivery> {
    const frame = await this.next(Key.deliver);
    const id = frame.u8();
    const chunk = frame.copy(frame.remaining);
    assert.equal(chunk.readUInt32BE(ChunkField.crc), crc32(chunk.subarray(CHUNK_HEADER_BYTES)));
    const entries: Buffer[] = [];
    for (let at = CHUNK_HEADER_BYTES; at < chunk.length; at += entries.at(-1)!.length) {
      entries.push(chunk.subarray(at, chunkEntryEnd(chunk, at)));
    }
    const firstOffset = Number(chunk.readBigUInt64BE(ChunkField.firstOffset));
    const bodies = entries.map((entry) => entry.toString('utf8', 4));
    return { id, firstOffset, records: chunk.readUInt32BE(ChunkField.records), entries, bodies };
  }

  /** Waits for ConsumerUpdate. */
  async update(): Promise<{ readonly isActive: boolean; answer(start: Buffer): void }> {
    const frame = await this.next(Key.consumerUpdate);
    const [correlationId, , isActive] = [frame.u32(), frame.u8(), frame.u8() === 1];
    return { isActive, answer: (start) => this.send(Key.consumerUpdate | RESPONSE, u32(correlationId), u16(1), start) };
  }

  /** Waits for Close and for the end of the connection. Returns its code and reason. */
  async closing(): Promise<string> {
    const frame = await this.next(Key.close);
    await this.closed();
    frame.u32();
    return `${frame.u16()} ${frame.string()}`;
  }

  /** Takes the first frame with this key. Rejects if the connection closes before one arrives. */
  async next(key: number): Promise<FrameReader> {
    const place = (): number => this.unread.findIndex((frame) => frame.key === key);
    await this.until(() => place() >= 0 || this.isClosed);
    if (place() < 0) throw new Error(`closed before frame 0x${key.toString(16)}`);
    return this.unread.splice(place(), 1)[0]!.frame;
  }

  closed(): Promise<void> {
    return this.until(() => this.isClosed);
  }

  private async until(condition: () => boolean): Promise<void> {
    if (condition()) return;
    await new Promise<void>((resolve, reject) => {
      const timer = setTimeout(() => reject(new Error(`not reached: ${condition}`)), WAIT_MS_MAX);
      const check = (): void => {
        if (!condition()) return;
        clearTimeout(timer);
        this.waiters.delete(check);
        resolve();
      };
      this.waiters.add(check);
    });
  }

  private wake(): void {
    for (const check of this.waiters) check();
  }
}
