/** Applies the message interceptors (`message_interceptors.incoming`) to a message from an MQTT client. */
import { Message } from '../../../../proto/entry/message.ts';
import type { MessageStamp } from '../../../broker/message-stamp.ts';

export function stamped(message: Message, stamp: MessageStamp | null): Message {
  if (stamp === null) return message;
  const properties = stamp.propertiesOf(message.bytes, message.propertiesStart, message.propertiesEnd);
  const bytes = Buffer.concat([properties, message.bytes.subarray(message.bodyStart, message.bodyEnd)]);
  return new Message(
    message.address,
    message.extraRoutingKeys,
    message.isPersistent,
    message.priority,
    message.expirationMs,
    bytes,
    0,
    properties.length,
    properties.length,
    bytes.length,
    message.bodyTail,
    message.bodyBytes,
    false,
  );
}
