/**
 * The cells of the comparison with RabbitMQ. A cell is one queue with its clients, or one bystander, in one event.
 */
import { type BystanderCase, bystanderCases } from './bystanders/cases.ts';
import type { Event } from './events.ts';
import { promisesNoLoss, type QueueCase, queueCases } from './queues.ts';

export type Case = QueueCase | BystanderCase;

export const isBystander = (one: Case): one is BystanderCase => 'shares' in one;
export const isQueue = (one: Case): one is QueueCase => !isBystander(one);
export const needsRecording = (one: Case): boolean => !(isQueue(one) && promisesNoLoss(one));

export function casesOf({ nodeCount, strikesSeveral }: Event): readonly Case[] {
  // With two nodes, all modes of mirroring give the same copies.
  const queues = queueCases.filter(({ copies }) => nodeCount !== 2 || /^(one|nodes|quorum)/.test(copies));
  const hasTwoHealthyNodes = nodeCount !== 2 && !strikesSeveral;
  return [...queues, ...bystanderCases.filter(({ shares }) => shares !== 'forwarding' || hasTwoHealthyNodes)];
}
