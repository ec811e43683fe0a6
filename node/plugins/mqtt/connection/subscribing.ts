/**
 * Answers SUBSCRIBE and UNSUBSCRIBE. Each filter gets its own reason code, so a refused one does not affect the others.
 * Consecutive packets are executed together, and answered in their order.
 *
 * Source: MQTT 5, sections 3.8.4 and 3.10.4.
 */

import { type MqttError, ReasonCode } from '../../../../proto/mqtt/errors.ts';
import { subackPacket, unsubackPacket } from '../../../../proto/mqtt/packet-writer.ts';
import type { Subscribe, Unsubscribe } from '../../../../proto/mqtt/packets.ts';
import { filterProblem, splitSharedFilter } from '../../../../proto/mqtt/topics.ts';
import { delay } from '../../../base/timers.ts';
import { Refusal } from '../../../broker/base/refusal.ts';
import type { SubscriptionRequest } from '../interfaces/sessions.ts';
import { expectedError, isFailure } from '../reason-codes.ts';
import type { MqttClient } from './client.ts';

/** Filters that are changed concurrently, so that they share a commit of the metadata. */
export const BATCH_MAX = 64;

export async function subscribe(client: MqttClient, packets: readonly Subscribe[]): Promise<void> {
  const { version, isBridge } = client.terms;
  const subscriptions = packets.flatMap(({ subscriptions, subscriptionId }) =>
    subscriptions.map((subscription) => ({ ...subscription, subscriptionId })),
  );
  const replays = subscriptions.map((): SubscriptionRequest | null => null);
  client.deliveries.replay.expect();
  const filters = subscriptions.map(({ filter }) => filter);
  const subscribeTo = async (filter: string, index: number): Promise<number> => {
    const { qos, isNoLocal, isRetainAsPublished, retainHandling, subscriptionId } = subscriptions[index]!;
    const split = splitSharedFilter(filter);
    if (client.context.topics.routingKeyOf(split.filter) === null) return ReasonCode.topicFilterInvalid;
    const isShared = split.shareName !== null;
    // An invalid filter is only a binding key, as in RabbitMQ. It has no retained messages and cannot be shared.
    const isValid = filterProblem(filter) === null;
    if (isShared && !isValid) return ReasonCode.topicFilterInvalid;
    const request = {
      filter,
      qos,
      isNoLocal: isNoLocal || (isBridge && !isShared),
      isRetainAsPublished: isRetainAsPublished || isBridge,
      identifier: subscriptionId,
    };
    const isNew = await client.session.subscribe(request).catch((error: unknown) => {
      // Few clients repeat a refused subscription, but they subscribe again on a new connection.
      const { watch } = client.broker;
      const isUnavailable = error instanceof Refusal && error.kind === 'unavailable';
      if (isUnavailable && watch.whyNoMajority !== null) watch.dismiss(error.message);
      throw error;
    });
    if (isValid && !isShared && (retainHandling === 0 || (retainHandling === 1 && isNew))) replays[index] = request;
    return qos;
  };
  const onRefused = (filter: string, reason: string): void =>
    client.context.history.add(client.vhost, client.clientId, 'refused-subscription', reason, filter);
  const reasons = await changeAll(client, 'SUBSCRIBE', filters, subscribeTo, onRefused);
  const invalid = filters[reasons.indexOf(ReasonCode.topicFilterInvalid)];
  if (invalid !== undefined) onRefused(invalid, 'the topic filter is invalid or too long');
  for (const { packetId, subscriptions } of packets) {
    client.connection.send(subackPacket(version, packetId, reasons.splice(0, subscriptions.length)));
  }
  client.deliveries.replay.add(replays.filter((request) => request !== null));
}

export async function unsubscribe(client: MqttClient, packets: readonly Unsubscribe[]): Promise<void> {
  const { version } = client.terms;
  const filters = packets.flatMap((packet) => packet.filters);
  const reasons = await changeAll(client, 'UNSUBSCRIBE', filters, async (filter) => {
    client.deliveries.replay.remove(filter);
    return (await client.session.unsubscribe(filter)) ? ReasonCode.success : ReasonCode.noSubscriptionExisted;
  });
  for (const { packetId, filters } of packets) {
    const own = reasons.splice(0, filters.length);
    // Before MQTT 5, UNSUBACK cannot report a failure.
    if (version < 5 && own.some(isFailure)) client.connection.end();
    else client.connection.send(unsubackPacket(version, packetId, own));
  }
}

/** Returns the reason code for each filter, and logs the first refusal. Stops if the connection ends. */
async function changeAll(
  { connection, context }: MqttClient,
  packetName: string,
  filters: readonly string[],
  change: (filter: string, index: number) => Promise<number>,
  onRefused = (_filter: string, _reason: string): void => {},
): Promise<number[]> {
  const reasons: number[] = [];
  let firstError: MqttError | null = null;
  const reasonOf = (filter: string, cause: unknown): number => {
    const error = expectedError(cause);
    if (!connection.isEnded) onRefused(filter, error.message);
    if (firstError === null && !connection.isEnded) connection.warn(`${packetName} refused: ${error.message}`);
    firstError ??= error;
    return error.reasonCode;
  };
  while (reasons.length < filters.length && !connection.isEnded) {
    const batch = new Map<string, Promise<number>>();
    for (let i = reasons.length; i < filters.length && batch.size < BATCH_MAX && !batch.has(filters[i]!); i++) {
      batch.set(
        filters[i]!,
        change(filters[i]!, i).catch((cause: unknown) => reasonOf(filters[i]!, cause)),
      );
    }
    reasons.push(...(await Promise.all(batch.values())));
    // Unchanged and refused filters need no commit. Without a pause, many of them would block the event loop.
    if (reasons.length < filters.length) await delay(context.node.timers, 0);
  }
  return reasons;
}
