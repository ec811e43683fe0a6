/** The queue types. docs/internals/architecture.md lists the other places that a new type touches. */
import type { QueueDefinition } from '../../../cluster/metadata/definitions.ts';
import type { QueueContext } from './context.ts';
import type { LiveQueue } from './live-queue.ts';
import { LocalQueue } from './local-queue.ts';
import type { EffectivePolicy } from './settings/arguments.ts';
import { CLASSIC_RULES, QUORUM_RULES } from './settings/type-rules.ts';

export const QUEUE_TYPES: readonly string[] = ['classic', 'quorum', 'stream'] satisfies QueueDefinition['type'][];

/** The function with which the topology creates queues. Tests replace it. */
export type QueueFactory = (definition: QueueDefinition, policy: EffectivePolicy, context: QueueContext) => LiveQueue;

/** Creates a classic or quorum queue. Call its `start` before use. */
export function createQueue(definition: QueueDefinition, policy: EffectivePolicy, context: QueueContext): LocalQueue {
  return new LocalQueue(definition, policy, context, definition.type === 'quorum' ? QUORUM_RULES : CLASSIC_RULES);
}
