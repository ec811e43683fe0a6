/** Operations on queues. Those that rabbitmqctl does not have are named as in LavinMQ and RabbitMQ 4.3. */

import { GROUP_FIELDS, GROUP_LIMITS, type GroupField } from '../../../cluster/metadata/group-settings.ts';
import { resourceText } from '../../../proto/base/text/resource-text.ts';
import { AdminRefusal } from '../../base/admin-refusal.ts';
import { type CoreOperation, change, previewable, question, TEXT, UNTIL, VHOST } from './declaration.ts';

const GUARDED = { vhost: VHOST, name: TEXT, maxMessages: { type: 'integer', min: 0 }, until: UNTIL } as const;
const GROUP = { vhost: VHOST, queue: TEXT, key: TEXT } as const;
const GUARD_USAGE = '[--max-messages <count>] [--until <mark>]';

export const queueOperations: readonly CoreOperation[] = [
  previewable({
    name: 'purge_queue',
    group: 'Queues',
    summary: 'Purges a queue (removes all messages in it)',
    fields: GUARDED,
    usage: `[--vhost <vhost>] <queue> ${GUARD_USAGE}`,
    banner: ({ vhost, name }) => `Purging ${resourceText('queue', name, vhost)} ...`,
    method: 'PurgeQueue',
    previewBy: 'operation',
    run: async ({ vhost, name, maxMessages: countMax, until }, { changes }) => ({
      count: await changes({ user: null, vhost }).purgeQueue(name, { countMax, until }),
    }),
  }),
  previewable({
    name: 'delete_queue',
    group: 'Queues',
    summary: 'Deletes a queue',
    fields: { ...GUARDED, ifEmpty: { type: 'boolean' }, ifUnused: { type: 'boolean' } },
    usage: `[--vhost <vhost>] <queue_name> [--if-empty|-e] [--if-unused|-u] ${GUARD_USAGE} [--timeout <timeout>]`,
    banner: ({ vhost, name, ifEmpty, ifUnused }) => {
      const words = [ifUnused && 'if queue is unused ', ifEmpty && 'if queue is empty '].filter(Boolean);
      return `Deleting queue '${name}' on vhost '${vhost}' ${words.join('and ')}...`;
    },
    method: 'DeleteQueue',
    previewBy: 'operation',
    run: async ({ vhost, name, maxMessages: countMax, until, ...conditions }, { changes, objects }) => {
      const count = await changes({ user: null, vhost }).deleteQueue(name, conditions, { countMax, until });
      return { count, isCountUnknown: count === null, isCopy: objects.copiedVhosts.has(vhost) };
    },
    report: ({ count, isCountUnknown, isCopy }, say, warn) => {
      const unknown = 'an unknown number of messages, because its leader was down or has changed';
      say(
        `Queue was successfully deleted with ${isCountUnknown ? unknown : `${count} ready message${count === 1 ? '' : 's'}`}`,
      );
      if (!isCopy) return;
      warn(
        "this vhost is in a migration, so only Warren's copy was deleted. " +
          'If the old broker has the queue, it keeps the messages, and the cutover declares a missing copy again.',
      );
    },
  }),
  pausing('pause_queue', 'Pausing', 'Stops the deliveries of a queue. It still accepts messages and acknowledgements'),
  pausing('resume_queue', 'Resuming', 'Continues the deliveries of a paused queue'),
  change({
    name: 'retry_delayed',
    group: 'Queues',
    summary: 'Makes all messages of a queue that wait for a retry due now',
    tag: 'management',
    fields: { vhost: VHOST, queue: TEXT },
    banner: ({ vhost, queue }) => `Retrying the delayed messages of ${resourceText('queue', queue, vhost)} ...`,
    run: async ({ vhost, queue }, { messages }, user) => ({
      released: await (await messages()).retryDelayed({ user, vhost }, queue),
    }),
  }),
  change({
    name: 'set_message_group',
    group: 'Queues',
    summary: 'Sets the rate, the concurrency and the max-length of one message group. They override the policy',
    tag: 'management',
    fields: {
      ...GROUP,
      settings: { type: 'json', isRequired: true, summary: 'For example {"rate":50,"concurrency":10}' },
    },
    banner: (input) => `Setting the limits of ${groupText(input)} ...`,
    run: ({ vhost, queue, key, settings }, { changes }, user) =>
      changes({ user, vhost }).changeGroup(queue, key, settings, GROUP_LIMITS),
  }),
  groupChange('pause', 'Pausing', 'Stops the deliveries of one message group', { paused: true }, ['paused']),
  groupChange('resume', 'Resuming', 'Continues the deliveries of a paused message group', {}, ['paused']),
  groupChange('clear', 'Clearing', 'Removes the settings of a message group, and resumes it', {}, GROUP_FIELDS),
  question({
    name: 'list_message_groups',
    group: 'Queues',
    summary: 'Lists the largest groups of a queue and those with settings, with their waiting and running messages',
    tag: 'management',
    fields: {
      vhost: VHOST,
      queue: TEXT,
      limit: { type: 'integer', default: 20, min: 1, max: 1000 },
      sort: { type: 'string', summary: 'size (default), oldest-waiting or oldest-running' },
      key: { type: 'string', summary: 'Lists only the group with this key' },
    },
    run: async ({ vhost, queue, limit, sort, key }, { messages }, user) =>
      (await messages()).groups({ user, vhost }, queue, limit, sort ?? 'size', key ?? undefined),
  }),
  question({
    name: 'list_dependents',
    group: 'Queues',
    summary: 'Lists the queues, exchanges and shovels that need a queue or an exchange',
    tag: 'management',
    fields: { vhost: VHOST, kind: { ...TEXT, summary: 'queue or exchange' }, name: TEXT },
    run: async ({ vhost, kind, name }, { changes, objects }, user) => {
      if (kind !== 'queue' && kind !== 'exchange')
        throw new AdminRefusal('invalid', 'kind: expected queue or exchange');
      await changes({ user, vhost }).checkPermission('configure', kind, name);
      return (await import('../explain/dependents.ts')).dependentsOfResource(objects, { user, vhost }, kind, name);
    },
  }),
];

function pausing(name: 'pause_queue' | 'resume_queue', verb: string, summary: string): CoreOperation {
  return change({
    name,
    group: 'Queues',
    summary,
    tag: 'management',
    fields: { vhost: VHOST, queue: TEXT },
    banner: ({ vhost, queue }) => `${verb} ${resourceText('queue', queue, vhost)} ...`,
    run: ({ vhost, queue }, { changes }, user) => changes({ user, vhost }).pauseQueue(queue, name === 'pause_queue'),
  });
}

function groupChange(
  action: string,
  verb: string,
  summary: string,
  values: object,
  fields: readonly GroupField[],
): CoreOperation {
  return change({
    name: `${action}_message_group`,
    group: 'Queues',
    summary,
    tag: 'management',
    fields: GROUP,
    banner: (input) => `${verb} ${groupText(input)} ...`,
    run: ({ vhost, queue, key }, { changes }, user) => changes({ user, vhost }).changeGroup(queue, key, values, fields),
  });
}

function groupText({ vhost, queue, key }: Record<keyof typeof GROUP, string>): string {
  return `group '${key}' of ${resourceText('queue', queue, vhost)}`;
}
