/** The interface between MQTT connections and retained messages (MQTT 5, section 3.3.1.3). Callers check permissions. */
import type { Message } from '../../../../proto/entry/message.ts';

/** Name of the internal queue in each vhost. */
export const RETAINED_QUEUE = 'mqtt-retained';

export interface RetainedMessages {
  /**
   * Replaces the retained message of `message.address.routingKey`. An empty body deletes it. Calls take effect in
   * their order, and before a later `read`. The sink gets one answer, possibly before this call returns.
   */
  store(vhost: string, message: Message, sink: RetainSink, token: number): void;
  /** @param filter a valid MQTT topic filter */
  read(vhost: string, filter: string): RetainedReader;
}

export interface RetainSink {
  /** @param isStored true when the message is as safe as its QoS requires; false if it was refused */
  onRetained(token: number, isStored: boolean): void;
}

/** Reads the messages that match a filter. It holds no resources, so the caller can abandon it. */
export interface RetainedReader {
  /**
   * Resolves with the next batch, which has a limited size and may be empty, or with null at the end.
   * @throws Refusal
   */
  next(): Promise<readonly Message[] | null>;
}
