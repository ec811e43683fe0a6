/**
 * The rules of quorum queues that differ between the versions of RabbitMQ, selected by `quorum_queue_behaviour`.
 * All other queues follow those of 3.13, except for `isSparedTimeout`.
 *
 * Source: RabbitMQ 3.13.7 and 4.2.5; the release notes of 4.0 and 4.3.
 */
import type { QueueDefinition } from '../../../../cluster/metadata/definitions.ts';
import {
  BEHAVIOUR_PARAMETER,
  type BehaviourName,
  behaviourNameOf,
} from '../../../../cluster/metadata/quorum-behaviour.ts';
import { isExemptFromWork } from './work-settings.ts';

export interface Behaviour {
  readonly defaultDeliveryLimit: number | null;
  /** Only failures count against the delivery limit and in x-delivery-count. x-acquired-count shows all returns. */
  readonly countsOnlyFailures: boolean;
  /** A message returns to its position even if the queue has no delivery limit. */
  readonly returnsInPlace: boolean;
  /** weighted: two messages with a high priority are delivered for each normal one. */
  readonly priorities: 'none' | 'weighted' | 'strict';
  /** A consumer with a higher x-priority replaces the single active consumer. */
  readonly replacesActive: boolean;
  /** An ack timeout ends only the subscription, instead of its channel or connection. */
  readonly cancelsOnTimeout: boolean;
}

const SINCE_4_3: Behaviour = {
  defaultDeliveryLimit: 20,
  countsOnlyFailures: true,
  returnsInPlace: true,
  priorities: 'strict',
  replacesActive: true,
  cancelsOnTimeout: true,
};

const BEHAVIOURS: Readonly<Record<BehaviourName, Behaviour>> = {
  '3.13': {
    defaultDeliveryLimit: null,
    countsOnlyFailures: false,
    returnsInPlace: false,
    priorities: 'none',
    replacesActive: false,
    cancelsOnTimeout: false,
  },
  '4.0': {
    defaultDeliveryLimit: 20,
    countsOnlyFailures: false,
    returnsInPlace: false,
    priorities: 'weighted',
    replacesActive: true,
    cancelsOnTimeout: false,
  },
  '4.3': SINCE_4_3,
  '4.4': SINCE_4_3,
};

export function selectedBehaviour(queue: QueueDefinition, policy: Readonly<Record<string, unknown>> | null): Behaviour {
  const isSelectable = queue.type === 'quorum' && !isExemptFromWork(queue);
  return BEHAVIOURS[(isSelectable ? behaviourNameOf(policy?.[BEHAVIOUR_PARAMETER]) : null) ?? '3.13'];
}

/** Returns true if the node's `consumer_timeout` does not apply to the queue. */
export function isSparedTimeout(queue: QueueDefinition, policy: Readonly<Record<string, unknown>> | null): boolean {
  const name = behaviourNameOf(policy?.[BEHAVIOUR_PARAMETER]) ?? '3.13';
  return queue.type === 'classic' && !isExemptFromWork(queue) && BEHAVIOURS[name] === SINCE_4_3;
}

/** Returns the current behaviour of a `Queue`. */
export function behaviourOf(queue: { readonly settings?: { readonly behaviour: Behaviour } }): Behaviour {
  return queue.settings?.behaviour ?? BEHAVIOURS['3.13'];
}
