/** Methods of class channel on an open channel. Source: behaviours 24, 27, 157. */
import { ReplyCode } from '../../../proto/amqp091/errors.ts';
import { type ChannelFlow, MethodId } from '../../../proto/amqp091/methods.generated.ts';
import type { Channel } from '../channel/channel.ts';
import { connectionError } from '../method-errors.ts';

export function channelOpenAgain(): never {
  throw connectionError(ReplyCode.channelError, "second 'channel.open' seen", MethodId.channelOpen);
}

export function channelFlow(channel: Channel, method: ChannelFlow): void {
  if (!method.active) throw connectionError(ReplyCode.notImplemented, 'active=false', MethodId.channelFlow);
  channel.send({ name: 'channel.flow-ok', active: true });
}
