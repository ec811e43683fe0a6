/**
 * Types and limits of traces. A trace records the messages that the clients of one node publish and receive in one
 * vhost. It writes them to a file on that node.
 *
 * Source: HTTP API of RabbitMQ 3.13.7 with the plugin rabbitmq_tracing.
 */
import { AdminRefusal } from '../../base/admin-refusal.ts';

export const TRACING_PLUGIN = 'rabbitmq_tracing';
/** Longer payloads are always truncated, because formatting them would block the event loop. */
export const PAYLOAD_BYTES_MAX = 1024 * 1024;
const NAME_BYTES_MAX = 200;
const PATTERN_BYTES_MAX = 255;

export interface Trace {
  readonly vhost: string;
  /** The file is `NAME.log`. */
  readonly name: string;
  readonly format: 'text' | 'json';
  /** A topic pattern for the keys `publish.EXCHANGE` and `deliver.QUEUE`. */
  readonly pattern: string;
  readonly payloadBytesMax: number;
}

/** An unvalidated trace from an operator or another node. */
export type UncheckedTrace = { readonly [K in keyof Trace]?: unknown };

export interface TraceStatus extends Trace {
  /** `full`: the files have reached their size limit. `failed`: the file can't be written. */
  readonly state: 'running' | 'full' | 'failed';
  /** Number of matching messages that were not written. */
  readonly dropped: number;
}

export interface TraceFile {
  readonly name: string;
  readonly size: number;
}

/**
 * The traces of one node. Methods reject with an AdminRefusal. Its kind is `no-trace` if the trace or file is missing
 * or the plugin is disabled, and `unavailable` if the node or its disk does not work.
 */
export interface NodeTraces {
  list(): Promise<readonly TraceStatus[]>;
  /** Starts a trace. It appends to the file if that exists. @throws AdminRefusal invalid, exists, no-vhost */
  start(trace: UncheckedTrace): Promise<void>;
  /** Stops a trace. Resolves when the file is complete. */
  stop(vhost: string, name: string): Promise<void>;
  files(): Promise<readonly TraceFile[]>;
  /** Returns a part of a file that begins at `offset`. The part is empty at the end of the file. */
  readFile(name: string, offset: number): Promise<Buffer>;
  /** Deletes a file. If a running trace writes to the file, the file is emptied instead. */
  deleteFile(name: string): Promise<void>;
}

/** @throws AdminRefusal invalid */
export function checkTrace({ vhost, name, format, pattern, payloadBytesMax }: UncheckedTrace): Trace {
  if (typeof name !== 'string' || !isSafeName(name)) {
    throw invalid(
      `name: expected 1 to ${NAME_BYTES_MAX} bytes of letters, digits, spaces and . _ - @, without a leading dot`,
    );
  }
  if (format !== 'text' && format !== 'json') throw invalid('format not json or text');
  if (typeof pattern !== 'string' || Buffer.byteLength(pattern) > PATTERN_BYTES_MAX) {
    throw invalid(`pattern: expected a topic pattern of at most ${PATTERN_BYTES_MAX} bytes, such as # or publish.#`);
  }
  const bytes = payloadBytesMax ?? PAYLOAD_BYTES_MAX;
  if (typeof bytes !== 'number' || !Number.isInteger(bytes) || bytes < 0) {
    throw invalid('max_payload_bytes: expected an integer of 0 or more');
  }
  return { vhost: String(vhost), name, format, pattern, payloadBytesMax: Math.min(bytes, PAYLOAD_BYTES_MAX) };
}

/** Returns whether a name can be used for a file without pointing outside the directory. */
export function isSafeName(name: string): boolean {
  return Buffer.byteLength(name) <= NAME_BYTES_MAX && /^(?!\.)[\p{L}\p{N} ._@-]+$/u.test(name);
}

function invalid(reason: string): AdminRefusal {
  return new AdminRefusal('invalid', reason);
}
