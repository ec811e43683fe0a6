/** Responses of the routes that read and transfer messages. */
import type { TransferStatus } from '../../../../../admin/messages/transfer-status.ts';

export type Values = Readonly<Record<string, unknown>>;

/** A message from a get or a peek. */
export interface Message {
  readonly exchange: string;
  readonly routing_key: string;
  readonly redelivered: boolean;
  readonly properties: Values & { readonly headers?: Values };
  /** The headers that contain bytes, in hex. */
  readonly binary_headers?: Values;
  /** The headers whose digits are a number, not a text. */
  readonly integer_headers?: readonly string[];
  readonly json_headers?: Readonly<Record<string, string>>;
  /** The size of the whole body. `payload` may be shorter. */
  readonly payload_bytes: number;
  readonly payload: string;
  readonly payload_encoding: 'string' | 'base64';
}

export interface PeekedMessage extends Message {
  readonly id: string;
  /** Only in a stream. */
  readonly offset?: number;
  readonly arrived_at: number;
  readonly delivery_count: number;
  readonly unacknowledged?: {
    readonly consumer_tag: string | null;
    readonly connection: string | null;
    readonly held_ms: number;
  };
  readonly due_at?: number | null;
  readonly scheduled?: true;
  readonly blocked?: boolean;
}

export interface PeekPage {
  readonly items: readonly PeekedMessage[];
  /** The cursor of the next page; null at the end of the queue. */
  readonly next: string | null;
}

export type Transfer = Omit<TransferStatus, 'isDryRun'> & { readonly dry_run: boolean };

export interface QueueProps {
  readonly vhost: string;
  readonly queue: string;
}
