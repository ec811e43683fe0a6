/**
 * Methods of class basic, except whole publishes and plain acks, which the channel handles as bytes.
 * Source: behaviours 99 to 127.
 */

import { randomBytes } from 'node:crypto';
import { withJoinedData } from '../../../proto/amqp10/plain-body.ts';
import { ReplyCode } from '../../../proto/amqp091/errors.ts';
import {
  type BasicAck,
  type BasicCancel,
  type BasicConsume,
  type BasicGet,
  type BasicNack,
  type BasicQos,
  type BasicRecover,
  type BasicRecoverAsync,
  type BasicReject,
  MethodId,
} from '../../../proto/amqp091/methods.generated.ts';
import { plainTable } from '../../../proto/amqp091/plain-table.ts';
import { pooledRandom } from '../../../proto/base/random/random-pool.ts';
import { resourceText } from '../../../proto/base/text/resource-text.ts';
import { LARGE_BYTES } from '../../broker/base/loans.ts';
import { Refusal } from '../../broker/base/refusal.ts';
import { REPLY_NAME } from '../../broker/front-end/reply-to.ts';
import { type ConsumerArguments, readConsumerArguments } from '../../broker/queue/consumers/consumer-arguments.ts';
import {
  type HolderId,
  type Queue,
  type QueueReply,
  type QueueReplySink,
  SettleOutcome,
} from '../../broker/queue/queue.ts';
import { behaviourOf } from '../../broker/queue/settings/behaviour.ts';
import type { StreamConsuming } from '../../broker/queue/stream-types.ts';
import { streamConsumingOf } from '../../broker/stream/consuming.ts';
import { isStream } from '../../broker/stream/stream.ts';
import type { Outbox } from '../../network/output/outbox.ts';
import type { Channel, ChannelQuestion } from '../channel/channel.ts';
import { Consumer, ReplySubscription } from '../delivery/consumer.ts';
import { writeCountedMessage, writeMessage } from '../delivery/content-writer.ts';
import { connectionError, noQueue, preconditionFailed } from '../method-errors.ts';
import { queueNameOf } from './queue.ts';

const random = pooledRandom(randomBytes);

export function settleAck(channel: Channel, method: BasicAck): void {
  channel.consuming.settle(method.deliveryTag, method.multiple, SettleOutcome.accept, MethodId.basicAck);
}

export function settleNack(channel: Channel, method: BasicNack): void {
  const outcome = method.requeue ? SettleOutcome.requeue : SettleOutcome.reject;
  channel.consuming.settle(method.deliveryTag, method.multiple, outcome, MethodId.basicNack);
}

export function settleReject(channel: Channel, method: BasicReject): void {
  const outcome = method.requeue ? SettleOutcome.requeue : SettleOutcome.reject;
  channel.consuming.settle(method.deliveryTag, false, outcome, MethodId.basicReject);
}

export function recover(channel: Channel, method: BasicRecover | BasicRecoverAsync, methodId: number): void {
  if (!method.requeue) throw connectionError(ReplyCode.notImplemented, 'requeue=false', methodId);
  const isAnswered = method.name === 'basic.recover';
  channel.consuming.recover(isAnswered ? () => channel.send({ name: 'basic.recover-ok' }) : null);
}

export function qos(channel: Channel, method: BasicQos): void {
  if (method.prefetchSize !== 0) {
    const text = `prefetch_size!=0 (${method.prefetchSize})`;
    throw connectionError(ReplyCode.notImplemented, text, MethodId.basicQos);
  }
  channel.send({ name: 'basic.qos-ok' });
  if (!method.global) channel.consuming.prefetch = method.prefetchCount;
  // As in RabbitMQ, a per-consumer limit removes the channel's limit. To have both, set the channel's limit last.
  channel.consuming.setGlobalPrefetch(method.global ? method.prefetchCount : 0);
}

// basic.get

/** The request of one basic.get to the queue, with the state that its answer needs. */
class GetQuestion implements ChannelQuestion {
  readonly methodId = MethodId.basicGet;
  queue: Queue;
  private readonly channel: Channel;
  private readonly isAutoAck: boolean;
  readonly holder: HolderId;

  constructor(channel: Channel, queue: Queue, isAutoAck: boolean) {
    this.channel = channel;
    this.queue = queue;
    this.isAutoAck = isAutoAck;
    this.holder = channel.consuming.getHolder(queue);
  }

  ask(queue: Queue, sink: QueueReplySink, token: number): void {
    queue.get(this.holder, this.isAutoAck, sink, token);
  }

  onReply(reply: QueueReply): void {
    const { channel, queue } = this;
    if (reply.type === 'got') {
      this.sendGot(reply, queue);
    } else if (reply.type === 'empty') {
      channel.counters.getEmpty++;
      channel.send({ name: 'basic.get-empty' });
    } else {
      throw noQueue(queue.definition.name, queue.definition.vhost, MethodId.basicGet);
    }
  }

  private sendGot(got: QueueReply & { type: 'got' }, queue: Queue): void {
    const { channel, isAutoAck } = this;
    const { counters, host } = channel;
    if (isAutoAck) counters.getNoAck++;
    else counters.get++;
    if (got.isRedelivered) counters.redeliver++;
    const { message } = got;
    const { session } = host;
    if (session.isTraced) {
      session.traceDelivery(channel.number, queue.definition.name, message, got.isRedelivered);
    }
    channel.send({
      name: 'basic.get-ok',
      deliveryTag: channel.consuming.addGot(queue, this.holder, isAutoAck, got.epoch, got.position),
      redelivered: got.isRedelivered,
      exchange: message.address.exchange,
      routingKey: message.address.routingKey,
      messageCount: got.ready,
    });
    const { outbox, frameMax } = host;
    const content = withJoinedData(message);
    if (got.deliveryCount > 0) {
      const { deliveryCount, failedCount } = got;
      writeCountedMessage(outbox, channel.number, frameMax, content, behaviourOf(queue), deliveryCount, failedCount);
    } else {
      writeMessage(outbox, channel.number, frameMax, content);
    }
    if (message.bodyBytes > LARGE_BYTES) pauseUntilSent(queue, this.holder, outbox);
  }
}

/** A leader on another node keeps the loan of a large message while its holder is paused. */
function pauseUntilSent(queue: Queue, holder: HolderId, outbox: Outbox): void {
  queue.setFlow(holder, false);
  outbox.whenSent(() => queue.setFlow(holder, true));
}

export function get(channel: Channel, method: BasicGet, bytes: Buffer, start: number, end: number): void {
  if (!channel.host.outbox.isFlowOpen) {
    channel.waitForRoom(MethodId.basicGet, Buffer.from(bytes.subarray(start, end)));
    return;
  }
  const name = queueNameOf(channel, method.queue, MethodId.basicGet);
  if (!method.noAck) channel.consuming.checkRoom();
  channel.ask(new GetQuestion(channel, channel.queueForReading(name, MethodId.basicGet), method.noAck));
}

// basic.consume and basic.cancel

export function consume(channel: Channel, method: BasicConsume): void {
  const { channelConsumersMax } = channel.host.settings;
  if (channel.consuming.consumerCount >= channelConsumersMax) {
    const text = `reached maximum (${channelConsumersMax}) of consumers per channel`;
    throw connectionError(ReplyCode.notAllowed, text, MethodId.basicConsume);
  }
  if (method.queue === REPLY_NAME) {
    consumeReplies(channel, method);
    return;
  }
  const name = queueNameOf(channel, method.queue, MethodId.basicConsume);
  const consumerTag = newConsumerTag(channel, method.consumerTag);
  const queue = channel.queueForReading(name, MethodId.basicConsume);
  if (channel.consuming.consumerCount > 0) channel.host.session.checkRoom('second consumer of a channel');
  const asked = consumerArgumentsOf(queue, method);
  const plain = subscribeRequest(channel, method, asked, consumerTag);
  const request = isStream(queue) ? { ...plain, stream: streamArgumentsOf(channel, queue, method) } : plain;
  const consumer = new Consumer(channel.host.context, channel.host.session, channel.consuming, queue, request);
  channel.ask({
    methodId: MethodId.basicConsume,
    queue,
    holder: consumer.holder,
    ask: (leader, sink, token) => consumer.ask(leader, sink, token),
    onReply: (reply) => {
      if (reply.type !== 'subscribed') throw noQueue(name, queue.definition.vhost, MethodId.basicConsume);
      if (!method.noWait) channel.send({ name: 'basic.consume-ok', consumerTag });
      channel.consuming.addConsumer(consumer);
    },
  });
}

function subscribeRequest(channel: Channel, method: BasicConsume, asked: ConsumerArguments, consumerTag: string) {
  const { host, consuming, number } = channel;
  const { connectionName, user } = host.session.identity;
  const isTask = host.settings.isForMovers === true;
  return {
    consumerTag,
    isAutoAck: method.noAck,
    isExclusive: method.exclusive,
    isCancelledOnFailover: asked.isCancelledOnFailover,
    priority: asked.priority,
    prefetch: consuming.prefetch,
    hasCredit: consuming.isSharing && !method.noAck,
    ackTimeoutMs: host.settings.consumerTimeoutMs,
    description: { connectionName, channelNumber: number, user, isTask, arguments: plainTable(method.arguments) },
  };
}

function newConsumerTag(channel: Channel, asked: string): string {
  if (asked === '') return `amq.ctag-${random(16).toString('base64url')}`;
  if (channel.consuming.consumer(asked) === null) return asked;
  throw connectionError(ReplyCode.notAllowed, `attempt to reuse consumer tag '${asked}'`, MethodId.basicConsume);
}

/**
 * Parses the arguments of a consumer.
 * @throws AmqpError 406 for arguments that are invalid or belong to another queue type (behaviour 121)
 */
function consumerArgumentsOf(queue: Queue, method: BasicConsume): ConsumerArguments {
  try {
    return readConsumerArguments(queue.definition, method.arguments);
  } catch (error) {
    throw error instanceof Refusal ? preconditionFailed(error.message, MethodId.basicConsume) : error;
  }
}

/** Checks a consumer of a stream. Its prefetch is the only limit of a replay. @throws AmqpError, Refusal */
function streamArgumentsOf({ consuming }: Channel, { definition }: Queue, method: BasicConsume): StreamConsuming {
  const where = resourceText('queue', definition.name, definition.vhost);
  if (method.noAck) {
    const text = `automatic acknowledgement not supported by stream ${where}`;
    throw connectionError(ReplyCode.notImplemented, text, MethodId.basicConsume);
  }
  if (consuming.prefetch === 0 && consuming.globalPrefetch === 0) {
    throw preconditionFailed(`consumer prefetch count is not set for stream ${where}`, MethodId.basicConsume);
  }
  return streamConsumingOf(definition, method.arguments, method.consumerTag);
}

/** Starts a direct reply-to consumer (behaviours 124 to 126). */
function consumeReplies(channel: Channel, method: BasicConsume): void {
  const { consuming, publishing, host } = channel;
  const consumerTag = newConsumerTag(channel, method.consumerTag);
  if (!method.noAck) throw preconditionFailed('reply consumer cannot acknowledge', MethodId.basicConsume);
  if (consuming.replySubscription !== null) {
    throw preconditionFailed('reply consumer already set', MethodId.basicConsume);
  }
  const subscription = new ReplySubscription(host.session, consuming, consumerTag);
  subscription.attach(host.session.createReplyConsumer(subscription, host.nextHolderId()));
  consuming.replySubscription = subscription;
  publishing.validator.replyAddress = subscription.address;
  if (!method.noWait) channel.send({ name: 'basic.consume-ok', consumerTag });
}

/** Handles basic.cancel. An unknown tag also gets cancel-ok (behaviour 115). */
export function cancel(channel: Channel, method: BasicCancel): void {
  const { consumerTag } = method;
  const { consuming } = channel;
  const answer = (): void => {
    if (!method.noWait) channel.send({ name: 'basic.cancel-ok', consumerTag });
  };
  if (consuming.replySubscription?.consumerTag === consumerTag) {
    consuming.endReplies();
    channel.publishing.validator.replyAddress = null;
    answer();
    return;
  }
  const consumer = consuming.consumer(consumerTag);
  if (consumer === null) {
    answer();
    return;
  }
  channel.ask({
    methodId: MethodId.basicCancel,
    queue: consumer.queue,
    holder: null,
    ask: (queue, sink, token) => queue.cancel(consumer.holder, sink, token),
    onReply: () => {
      consuming.removeConsumer(consumer);
      answer();
    },
  });
}
