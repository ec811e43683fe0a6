/**
 * Checks properties that the broker has built or extended. They must stay within the limits of the decoder, because the
 * broker decodes them again, for example when it dead-letters the message.
 */
import { AmqpError } from '../../../proto/amqp091/errors.ts';
import { decodeProperties } from '../../../proto/amqp091/properties.ts';

export function isReadable(properties: Buffer): boolean {
  try {
    decodeProperties(properties, 0, properties.length);
    return true;
  } catch (error) {
    if (error instanceof AmqpError) return false; // expected: too many values, or too deep
    throw error;
  }
}
