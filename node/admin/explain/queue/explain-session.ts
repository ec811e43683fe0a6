/** The findings about a queue that belongs to the session of an MQTT client. Pure. */
import { sessionOfQueue } from '../../../../cluster/metadata/subscription-queue.ts';
import { count } from '../../../base/words.ts';
import { type Finding, note, problem } from '../finding.ts';

/** For a queue whose only node does not answer. Returns null if it belongs to no session. */
export function sessionDown(name: string, leader: string): Finding | null {
  const session = sessionOfQueue(name);
  if (session === null) return null;
  const text = `The session of MQTT client '${session.clientId}' has its only copy on '${leader}', which does not answer.`;
  const effect = session.isQos0
    ? 'the client cannot resume its session, and loses the messages of its QoS 0 subscriptions'
    : 'the client cannot resume its session, and publishes that match its subscriptions are not acknowledged';
  const advice =
    'Bring the node back, or delete the queue to give up its messages. Sessions have replicas unless a policy with ha-mode or mqtt.durable_queue_type = classic prevents it.';
  return problem('session-down', text, [effect], advice);
}

export function sessionOffline(ready: number): Finding {
  const text = `The queue keeps ${count(ready, 'message')} for an MQTT subscriber that is offline.`;
  return note('session-offline', text, [], 'The client gets them if it reconnects before its session expires.');
}
