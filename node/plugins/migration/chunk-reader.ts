/**
 * Reads a stream of RabbitMQ to its end over the stream protocol. Unlike AMQP, that delivers every message as it is stored,
 * also a compressed one, and the time of its chunk.
 *
 * The broker sends all chunks that a credit allows before it answers the next request. Unused credit means the end.
 */
import type { Socket } from 'node:net';
import { crc32 } from 'node:zlib';
import type { Run } from '../../../proto/stream/batch.ts';
import { CHUNK_HEADER_BYTES, ChunkField, chunkEntryEnd } from '../../../proto/stream/chunk.ts';
import { FrameParser } from '../../../proto/stream/frame-parser.ts';
import { Code, FrameReader, FrameWriter, Key, RESPONSE } from '../../../proto/stream/frames.ts';
import type { NodeParts } from '../../admin/node-parts.ts';
import { isOwnCluster, OWN_CLUSTER_TEXT } from '../../amqp091/server-properties.ts';
import { secured } from '../../plugin-host/links/tls.ts';
import type { ParsedUri } from '../../plugin-host/links/uri.ts';
import { OWN_PREFIX } from './plan.ts';

const CREDIT = 1000;
const FRAME_BYTES_MAX = 1024 * 1024 * 1024;
const SILENT_MS_MAX = 30_000;
const OffsetType = { first: 1, offset: 4 } as const;
/** The places in the header of a chunk that only RabbitMQ uses. */
const TYPE_AT = 1;
const FILTER_BYTES_AT = 44;

export class ChunkReader {
  private readonly socket: Socket;
  private readonly input: AsyncIterator<Buffer>;
  private readonly frames: { readonly key: number; readonly content: FrameReader }[] = [];
  private readonly parser = new FrameParser(
    { onFrame: (key, _version, ...range) => this.frames.push({ key, content: new FrameReader(...range) }) },
    FRAME_BYTES_MAX,
  );

  private constructor(socket: Socket) {
    this.socket = socket;
    this.input = socket[Symbol.asyncIterator]();
  }

  /** Resolves with the reader and the name of the cluster, before a password is sent. The caller closes `socket`. */
  static async greet(socket: Socket, { isTls, host, query }: ParsedUri, node: NodeParts) {
    const reader = new ChunkReader(isTls ? await secured(socket, host!, query, node.config.values.linkTls) : socket);
    const peer = await reader.call(Key.peerProperties, (out) => out.properties({ connection_name: OWN_PREFIX }));
    const properties = Object.fromEntries(peer.properties());
    if (isOwnCluster(node.frontEnds.context.product, properties)) throw new Error(OWN_CLUSTER_TEXT);
    return { reader, clusterName: properties['cluster_name'] };
  }

  async logIn({ user, password }: ParsedUri, vhost: string): Promise<void> {
    await this.call(Key.saslHandshake, () => {});
    await this.call(Key.saslAuthenticate, (out) => {
      const response = Buffer.from(`\0${user}\0${password}`);
      out.string('PLAIN');
      out.i32(response.length);
      out.raw(response);
    });
    await this.next();
    this.send(Key.tune, (out) => out.u64(0)); // no limit for frames, and no heartbeat
    await this.call(Key.open, (out) => out.string(vhost));
  }

  /** Yields the chunks from the one with an offset on, or with -1 all. Call it once. */
  async *read(stream: string, from: number): AsyncGenerator<Run> {
    await this.call(Key.subscribe, (out) => {
      out.u8(0);
      out.string(stream);
      out.u16(from < 0 ? OffsetType.first : OffsetType.offset);
      if (from >= 0) out.u64(from);
      out.u16(CREDIT);
      out.properties({});
    });
    for (;;) {
      this.send(Key.queryOffset, (out) => {
        out.u32(0);
        out.string(OWN_PREFIX);
        out.string(stream);
      });
      let count = 0;
      for (let frame = await this.next(); frame.key !== (Key.queryOffset | RESPONSE); frame = await this.next()) {
        if (frame.key !== Key.deliver) throw new Error(`the old broker has ended the reading of '${stream}'`);
        count++;
        frame.content.u8();
        const chunk = frame.content.copy(frame.content.remaining);
        if (chunk[TYPE_AT] === 0) yield runOf(chunk);
      }
      if (count < CREDIT) return;
      this.send(Key.credit, (out) => {
        out.u8(0);
        out.u16(CREDIT);
      });
    }
  }

  private send(key: number, write: (out: FrameWriter) => void): void {
    const out = new FrameWriter(key);
    write(out);
    this.socket.write(out.finish());
  }

  private async call(key: number, write: (out: FrameWriter) => void): Promise<FrameReader> {
    this.send(key, (out) => {
      out.u32(0);
      write(out);
    });
    const { key: answered, content } = await this.next();
    content.u32();
    const code = content.u16();
    if (answered === (key | RESPONSE) && code === Code.ok) return content;
    const remedy =
      code === Code.streamNotAvailable ? ': give its node a replica with rabbitmq-streams add_replica' : '';
    throw new Error(`the stream port of the old broker has refused command ${key} with code ${code}${remedy}`);
  }

  /** The socket is read only here, which limits the memory. */
  private async next(): Promise<ChunkReader['frames'][number]> {
    while (this.frames.length === 0) {
      const timer = setTimeout(
        () => this.socket.destroy(new Error('the stream port of the old broker is silent')),
        SILENT_MS_MAX,
      );
      const { done, value } = await this.input.next().finally(() => clearTimeout(timer));
      if (done === true) throw new Error('the stream port of the old broker has closed the connection');
      this.parser.push(value);
    }
    const frame = this.frames.shift()!;
    return frame.key === Key.heartbeat ? this.next() : frame;
  }
}

function runOf(chunk: Buffer): Run {
  const data = chunk.subarray(CHUNK_HEADER_BYTES, CHUNK_HEADER_BYTES + chunk.readUInt32BE(ChunkField.data));
  const firstOffset = chunk.readUIntBE(ChunkField.firstOffset + 2, 6);
  const entries: Buffer[] = [];
  let at = 0;
  for (; at < data.length; at = chunkEntryEnd(data, at)) entries.push(data.subarray(at, chunkEntryEnd(data, at)));
  if (at !== data.length || crc32(data) !== chunk.readUInt32BE(ChunkField.crc)) {
    throw new Error(`the old broker has a damaged chunk at offset ${firstOffset}`);
  }
  const timeMs = chunk.readUIntBE(ChunkField.timeMs + 2, 6);
  // The broker does not send the filter itself.
  return { firstOffset, entries, filterValues: null, timeMs, matchesAnyFilter: chunk[FILTER_BYTES_AT] !== 0 };
}
