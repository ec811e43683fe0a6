/** Applies the message interceptors (`message_interceptors.incoming`) to a message from an MQTT client. */
import type { Message } from '../../../../proto/entry/message.ts';
import type { MessageStamp } from '../../../broker/front-end/message-stamp.ts';

export function stamped(message: Message, stamp: MessageStamp | null): Message {
  if (stamp === null) return message;
  const properties = stamp.propertiesOf(message.bytes, message.propertiesStart, message.propertiesEnd);
  return message.with({ properties });
}
