/** What the users of the `RetainedStore` share with it. Importing this file does not load the store. */
import type { Message } from '../../../../proto/entry/message.ts';

/** Name of the internal queue in each vhost. */
export const RETAINED_QUEUE = 'mqtt-retained';
/** The subject of the questions of `PublishFlush`. */
export const FLUSH_SUBJECT = 'mqtt-flush';

export interface RetainSink {
  /** @param isStored true when the message is as safe as its QoS requires; false if it was refused */
  onRetained(token: number, isStored: boolean): void;
}

export interface RetainedBatch {
  readonly messages: readonly Message[];
  /** None of the messages was retained after this monotonic time. */
  readonly changedAtMs: number;
}

/** Reads the messages that match a filter. It holds no resources, so the caller can abandon it. */
export interface RetainedReader {
  /**
   * Resolves with the next batch, which has a limited size and may be empty, or with null at the end.
   * @throws Refusal
   */
  next(): Promise<RetainedBatch | null>;
}
