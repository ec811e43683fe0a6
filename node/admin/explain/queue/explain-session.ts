/** What the findings about queues and exchanges say of the sessions of MQTT clients. Pure. */
import { sessionOfQueue } from '../../../../cluster/metadata/subscription-queue.ts';
import { count, duration, shellWord } from '../../../base/words.ts';
import { type Finding, note, problem, warning } from '../finding.ts';
import type { QueueState } from './queue-state.ts';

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

export function sessionOffline({ vhost, name, staleForMs = null }: QueueState, ready: number): Finding {
  if (staleForMs !== null && ready > 0) {
    const text = `MQTT client '${sessionOfQueue(name)?.clientId}' has been offline for ${duration(staleForMs)}, and its session still collects messages.`;
    const command = `warrenctl delete_mqtt_sessions -p ${shellWord(vhost)} --offline-for 7d`;
    const advice = `If such clients will not return, run ${command}, first with --dry-run. To let sessions expire, set mqtt.max_session_expiry_interval_seconds.`;
    return warning('session-stale', text, [`the queue keeps ${count(ready, 'message')}`], advice);
  }
  const text = `The queue keeps ${count(ready, 'message')} for an MQTT subscriber that is offline.`;
  return note('session-offline', text, [], 'The client gets them if it reconnects before its session expires.');
}

/** Adds to the advice for a message without a route on MQTT's exchange: its subscriber may have lost its session. */
export function withClientAdvice(finding: Finding, isMqttExchange: boolean): Finding {
  if (!isMqttExchange || finding.code !== 'unroutable') return finding;
  const advice = `If an MQTT client should get it, run warrenctl explain client with its id: its session may have ended. Otherwise: ${finding.advice}`;
  return { ...finding, advice };
}
