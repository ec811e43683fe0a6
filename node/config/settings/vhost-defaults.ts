/** Declares the defaults of virtual hosts. `node/admin/defaults/rules.ts` checks the keys of each rule together. */
import { scalar } from '../setting.ts';
import { textMap } from '../setting-collections.ts';
import { boolean, oneOf } from '../values.ts';

type QueueType = 'classic' | 'quorum' | 'stream';
const queueType = oneOf('classic', 'quorum', 'stream');

export const vhostDefaultSettings = {
  defaultQueueType: scalar<QueueType, QueueType>({
    key: 'default_queue_type',
    type: { ...queueType, parse: (text) => queueType.parse(text.replace(/^rabbit_(\w+)_queue$/, '$1')) },
    default: 'classic',
    doc: '[Type](../operating/definitions.md#queue-type) of a new durable queue if neither its declaration nor its vhost names one.',
  }),
  isRedeclarationRelaxed: scalar<boolean, boolean>({
    key: 'quorum_queue.property_equivalence.relaxed_checks_on_redeclaration',
    type: boolean,
    default: false,
    doc: 'Clients may declare an existing quorum queue as a classic one. Only its arguments for dead letters, expiry, length and a single active consumer must match.',
  }),
  defaultUsers: textMap(
    'default_users',
    '[Users](../operating/definitions.md#users) who get permissions in new vhosts.',
  ),
  defaultPolicies: textMap(
    'default_policies.operator',
    '[Operator policies](../operating/definitions.md#operator-policies) of new vhosts.',
  ),
  defaultLimits: textMap('default_limits.vhosts', '[Limits](../operating/definitions.md#limits) of new vhosts.'),
};
