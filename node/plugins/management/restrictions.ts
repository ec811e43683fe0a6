/**
 * Refuses the changes that `management.restrictions.*` forbids even to administrators. As in RabbitMQ, these settings
 * apply only to the HTTP API of the node that has them.
 */

import type { BrokerOperations } from '../../admin/operations.ts';
import { ApiError } from '../../http/route.ts';
import { managementSettings } from './settings.ts';

/** RabbitMQ's texts, by setting. */
const REASONS = {
  areOperatorPoliciesLocked: 'Broker settings disallow editing of operator policies.',
  areQuorumReplicasLocked: 'Broker settings disallow quorum queue replica operations.',
} as const;

/** @throws ApiError 405 if the setting is true */
export function checkUnrestricted(setting: keyof typeof REASONS, node: BrokerOperations['node']): void {
  if (node.config.read(managementSettings)[setting]) throw new ApiError(405, 'method_not_allowed', REASONS[setting]);
}
