/** Explains the queue that an ended link has left on its source, with the commands that move or delete its messages. Pure. */
import { count, duration, shellWord } from '../../base/words.ts';
import type { LeftQueueFacts, TaskStatus } from '../task-operations.ts';
import { type Finding, note, warning } from './finding.ts';

/** A URI without a host stands for this cluster. */
export const WITH_HOST = /^amqps?:\/\/[^/]/;

export function explainLeftQueue(task: TaskStatus, wallMs: number): Finding {
  const facts = task.detail as LeftQueueFacts; // the planner of such a task sets it, and the source
  const { id, link_kind: kind, link_name: link, messages = 0, bound_until_ms: untilMs = null } = facts;
  const { queue, vhost, uri = '' } = task.source!;
  const isRemote = WITH_HOST.test(uri);
  const place = isRemote ? `at ${uri}` : `of vhost '${vhost}' in this cluster`;
  const subject = `The queue '${queue}' ${place} has lost its ${kind} link '${link}'`;
  const deletion = `to delete them${isRemote ? ', on that broker: rabbitmqctl' : ': warrenctl'} delete_queue -p ${shellWord(vhost)} ${shellWord(queue)}`;
  const commands = [`to move its messages: ${moveCommand(task, facts)}`, deletion];
  if (task.state === 'failed') {
    return warning(
      'left-queue',
      `${subject}, and cannot be checked. It may have messages, and may still grow.`,
      [`${task.lastError}`, ...commands, `to end the checks: warrenctl forget_link_queue ${id}`],
      'Make that broker reachable with the former URI. If the broker or the queue is gone, end the checks.',
    );
  }
  if (messages === 0 || facts.is_consumed === true) return note('left-queue', `${subject}.`);
  const growth =
    untilMs === null
      ? 'gets no new messages'
      : `gets new messages for another ${duration(Math.max(0, untilMs - wallMs))}`;
  const advice = 'Restore the link, which then continues with this queue. Or move or delete the messages.';
  return warning('left-queue', `${subject}, and has ${count(messages, 'message')}. It ${growth}.`, commands, advice);
}

function moveCommand({ vhost, source }: TaskStatus, { id, destination }: LeftQueueFacts): string {
  const withLogin = (uri: string): string => (WITH_HOST.test(uri) ? uri.replace('//', '//USER:PASSWORD@') : uri);
  const broker = /^amqps?:\/\/[^/]*/.exec(source!.uri ?? '')?.[0] ?? 'amqp://';
  const shovel = {
    'src-uri': withLogin(`${broker}/${encodeURIComponent(source!.vhost)}`),
    'src-queue': source!.queue,
    'src-delete-after': 'queue-length',
    ...destination,
    'dest-uri': withLogin(destination['dest-uri'] ?? 'amqp://'),
  };
  return `warrenctl set_parameter -p ${shellWord(vhost)} shovel move-${id} ${shellWord(JSON.stringify(shovel))}`;
}
