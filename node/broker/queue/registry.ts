/** The table of queue types. docs/internals/architecture.md lists the other places that a new type touches. */
import type { QueueDefinition } from '../../../cluster/metadata/definitions.ts';
import { invariant } from '../../../proto/base/invariant.ts';
import type { QueueContext } from './context.ts';
import type { EffectivePolicy, LiveQueue } from './live-queue.ts';
import { LocalQueue } from './local-queue.ts';
import { classicReturns, quorumReturns } from './returns.ts';

export interface QueueType {
  readonly name: QueueDefinition['type'];
  create(definition: QueueDefinition, policy: EffectivePolicy, context: QueueContext): LocalQueue;
}

export const queueTypes: Readonly<Record<'classic' | 'quorum', QueueType>> = {
  classic: {
    name: 'classic',
    create: (definition, policy, context) => new LocalQueue(definition, policy, context, classicReturns),
  },
  quorum: {
    name: 'quorum',
    create: (definition, policy, context) => new LocalQueue(definition, policy, context, quorumReturns),
  },
};

/** The function with which the topology creates queues. Tests replace it. */
export type QueueFactory = (definition: QueueDefinition, policy: EffectivePolicy, context: QueueContext) => LiveQueue;

/** Creates the live queue for a definition. Call its `start` before use. */
export function createQueue(definition: QueueDefinition, policy: EffectivePolicy, context: QueueContext): LocalQueue {
  invariant(definition.type !== 'stream', 'a stream has classes of its own');
  return queueTypes[definition.type].create(definition, policy, context);
}
