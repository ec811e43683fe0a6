/**
 * The defaults that this release changes, as checks of a cluster of the previous release. The changelog has the same list.
 * The checks in this folder are deleted when that release is no longer the previous one (RELEASING.md). Pure.
 */
import { isSessionQueue } from '../../../../../cluster/metadata/subscription-queue.ts';
import { shovelProblem } from '../../../shovel/plugin.ts';
import { quotedName } from '../../plan.ts';
import type { Finding } from '../../review.ts';
import type { Objects, Parameter, Settings } from '../cluster-facts.ts';
import { listed } from '../readiness.ts';
import { accessChanges } from './access.ts';
import { strandingQueues } from './dead-letters.ts';

export const PREVIOUS_RELEASE = '0.17.0';

/** The changes that depend on what applications send, or on facts that the previous release does not report. */
export const UNSEEN_CHANGES: readonly string[] = [
  'Backups and exports of 0.17.0 lack the user of each binding. Make a new backup after the upgrade.',
  'A user who loses the right to read a topic exchange keeps the durable queues that it has bound there. To stop their messages, delete the binding.',
  'Taking over the MQTT session of another user needs the right to each of its bindings. Give each user its own client ids.',
  'A publish is refused if its x-opt-delivery-time is no time. Send Unix milliseconds, or leave the header out.',
  'Setting dead-letter-strategy to at-most-once also drops the dead letters that already wait. Let them arrive first.',
  "An administrator's GET of one exchange, policy or parameter includes its secrets. Do not publish such responses.",
  'Static shovels are not listed here. The changes for shovels apply to them too.',
  'revoke_login and delete_user publish the wills of MQTT clients. To prevent that, run delete_mqtt_sessions --user first.',
  'An operation with --until also takes messages that were unacknowledged at its dry run and have returned. Marks of 0.17.0 are refused.',
  'If your scripts use close_connection or list_message_groups --limit, move messages within one queue, or read x-queue-type over HTTP, see the changelog.',
];

export async function changesOf(objects: Objects, settings: Settings): Promise<readonly Finding[]> {
  return [...(await accessChanges(objects, settings)), ...messageChanges(objects, settings), ...linkChanges(objects)];
}

function messageChanges(objects: Objects, settings: Settings): readonly Finding[] {
  const { queues } = objects;
  const sessions = queues.filter(({ name, durable }) => durable && isSessionQueue(name));
  return [
    listed(
      strandingQueues(objects).map((queue) => quotedName(queue) + (queue.policy ? ` (policy '${queue.policy}')` : '')),
      'The dead letters of these queues lead nowhere, or to a queue that can be full. They are not dropped then, but wait on disk while there is room.',
      'If you rely on the drop, set the policy key dead-letter-strategy to at-most-once.',
    ),
    listed(
      settings.has('mqtt.max_session_expiry_interval_seconds') ? [] : sessions.map(quotedName),
      'These queues belong to persistent MQTT sessions. A session of MQTT 3 does not end after a day without its client, so it keeps collecting messages.',
      'To keep the limit, set mqtt.max_session_expiry_interval_seconds = 86400, which also limits MQTT 5.',
    ),
    listed(
      queues.filter(({ type }) => type === 'quorum').map(quotedName),
      'The first delivery from these quorum queues has no header x-delivery-count, as in RabbitMQ.',
      'If a consumer reads the header, let it treat a missing one as 0.',
    ),
  ].flat();
}

function linkChanges({ parameters, policies = [] }: Objects): readonly Finding[] {
  const shovels = (test: (value: Parameter['value']) => boolean) =>
    parameters.filter((it) => it.component === 'shovel' && test(it.value)).map((it) => `shovel ${quotedName(it)}`);
  const federating = policies.filter(
    (policy) =>
      Object.keys(policy.definition).some((key) => key.startsWith('federation-upstream')) &&
      ['all', 'exchanges'].includes(policy['apply-to'] ?? 'all'),
  );
  const withOwnQueues = [
    ...shovels((value) => value['src-exchange'] !== undefined),
    ...federating.map((policy) => `federation policy ${quotedName(policy)}`),
  ];
  return [
    listed(
      shovels((value) => shovelProblem(value) !== null),
      'These shovels do not run, because they have no destination and stay within one virtual host.',
      'Give each one a destination, or src-delete-after.',
    ),
    listed(
      shovels(
        (value) =>
          (value['ack-mode'] ?? 'on-confirm') === 'on-confirm' &&
          value['dest-queue'] === undefined &&
          shovelProblem(value) === null,
      ),
      'These shovels publish to exchanges. If their destination runs the new version, they wait while such an exchange has no binding.',
      'If the exchange is often unbound on purpose, use ack-mode on-publish.',
    ),
    listed(
      withOwnQueues,
      'These links have a queue on their source. Deleting such a link keeps the messages that wait in that queue.',
      'Do not change links during the upgrade. After you delete one, delete the queue that explain cluster names.',
    ),
    listed(
      withOwnQueues,
      'These links pass scheduled messages on at once, including those that already wait.',
      'If the destination cannot schedule, as RabbitMQ before 4.4 or a stream, publish such jobs to a queue, and shovel from that queue.',
    ),
  ].flat();
}
