/**
 * Events of objects that are defined in the metadata: vhosts, users, permissions, exchanges, queues, bindings,
 * policies and parameters. In: a changed row. Out: its events. Pure.
 */

import type {
  BindingDefinition,
  Change,
  ParameterDefinition,
  PolicyDefinition,
  QueueDefinition,
  UserDefinition,
  VhostDefinition,
} from '../../../cluster/metadata/definitions.ts';
import { isInternalQueue } from '../../../cluster/metadata/internal-queue.ts';
import { hiddenMembers } from '../../admin/hidden-values.ts';
import { LINK_STATE, withoutCredentials } from '../../admin/parameters/stored-parameters.ts';
import { storedJson } from '../../admin/records.ts';
import { namedUserLimits, namedVhostLimits } from '../../admin/vhosts/limits.ts';
import { argumentsOf, type BrokerEvent, event, plain, texts } from './event.ts';

const LIMITS = 'limits';

export function eventsOfChange(change: Change): readonly BrokerEvent[] {
  switch (change.table) {
    case 'vhosts':
      return vhostEvents(change.before, change.after);
    case 'users':
      return userEvents(change.before, change.after);
    case 'permissions': {
      const { after, before } = change;
      if (after !== null) return [event('permission.created', { ...after })];
      return before === null ? [] : [event('permission.deleted', { user: before.user, vhost: before.vhost })];
    }
    case 'topicPermissions': {
      const { after, before } = change;
      if (after !== null) return [event('topic.permission.created', { ...after })];
      if (before === null) return [];
      const { user, vhost, exchange } = before;
      return [event('topic.permission.deleted', { user, vhost, exchange })];
    }
    case 'exchanges': {
      const { before, after } = change;
      const events: BrokerEvent[] = [];
      if (before !== null) events.push(event('exchange.deleted', { name: before.name, vhost: before.vhost }));
      if (after === null) return events;
      const { name, vhost, type, user } = after;
      const created = event('exchange.created', {
        name,
        vhost,
        type,
        durable: after.isDurable,
        auto_delete: after.isAutoDelete,
        internal: after.isInternal,
        arguments: argumentsOf(after.arguments),
        policy: '',
        user_who_performed_action: user,
      });
      return [...events, created];
    }
    case 'queues':
      return isInternalQueue((change.after ?? change.before)!) ? [] : queueEvents(change.before, change.after);
    case 'bindings':
      return [
        ...(change.before === null ? [] : [bindingEvent('binding.deleted', change.before)]),
        ...(change.after === null ? [] : [bindingEvent('binding.created', change.after)]),
      ];
    case 'policies':
      return [policyEvent(change.before, change.after, 'policy.cleared')];
    case 'operatorPolicies':
      return [policyEvent(change.before, change.after, 'operator.policy.cleared')];
    case 'parameters':
      return parameterEvents(change.before, change.after);
    default:
      return [];
  }
}

function vhostEvents(before: VhostDefinition | null, after: VhostDefinition | null): readonly BrokerEvent[] {
  if (after === null) return before === null ? [] : [event('vhost.deleted', { name: before.name })];
  const { name, description, tags, defaultQueueType, isTracing } = after;
  const events: BrokerEvent[] = [];
  if (before === null) {
    const details = { name, description, tags: texts(tags), tracing: isTracing };
    events.push(event('vhost.created', { ...details, default_queue_type: defaultQueueType ?? 'undefined' }));
  }
  const limits = namedVhostLimits(after);
  if (JSON.stringify(limits) !== JSON.stringify(before === null ? {} : namedVhostLimits(before))) {
    const isCleared = Object.keys(limits).length === 0;
    events.push(event(`vhost.limits.${isCleared ? 'cleared' : 'set'}`, { name: LIMITS, vhost: name, ...limits }));
  }
  return events;
}

function userEvents(before: UserDefinition | null, after: UserDefinition | null): readonly BrokerEvent[] {
  if (after === null) return before === null ? [] : [event('user.deleted', { name: before.name })];
  const { name, tags, passwordHash } = after;
  const events: BrokerEvent[] = [];
  if (before === null) events.push(event('user.created', { name }));
  else if (before.passwordHash !== passwordHash) {
    events.push(event(`user.password.${passwordHash === '' ? 'cleared' : 'changed'}`, { name }));
  }
  if (tags.join() !== (before?.tags.join() ?? '')) events.push(event('user.tags.set', { name, tags: texts(tags) }));
  const limits = namedUserLimits(after);
  if (JSON.stringify(limits) !== JSON.stringify(before === null ? {} : namedUserLimits(before))) {
    const isCleared = Object.keys(limits).length === 0;
    events.push(event(`user.limits.${isCleared ? 'cleared' : 'set'}`, { name: LIMITS, username: name, ...limits }));
  }
  return events;
}

/** Returns the events of a queue. A change of its leader or replicas causes no event. */
function queueEvents(before: QueueDefinition | null, after: QueueDefinition | null): readonly BrokerEvent[] {
  if (after !== null && before?.id === after.id) {
    if (before.isPaused === after.isPaused) return [];
    return [event(after.isPaused ? 'queue.paused' : 'queue.resumed', { name: after.name, vhost: after.vhost })];
  }
  const events: BrokerEvent[] = [];
  if (before !== null) {
    const { name, vhost } = before;
    events.push(event('queue.deleted', { name, vhost, type: `rabbit_${before.type}_queue` }));
  }
  if (after === null) return events;
  const { name, vhost, type, owner, user } = after;
  const created = event('queue.created', {
    name,
    vhost,
    type: `rabbit_${type}_queue`,
    durable: after.isDurable,
    auto_delete: after.isAutoDelete,
    exclusive: after.isExclusive,
    owner_pid: owner?.connectionId == null ? '' : `<${owner.connectionId}>`,
    arguments: argumentsOf(after.arguments),
    user_who_performed_action: user,
  });
  return [...events, created];
}

function bindingEvent(key: string, binding: BindingDefinition): BrokerEvent {
  return event(key, {
    vhost: binding.vhost,
    source_name: binding.source,
    source_kind: 'exchange',
    destination_name: binding.destination,
    destination_kind: binding.destinationKind,
    routing_key: binding.routingKey,
    arguments: argumentsOf(binding.arguments),
  });
}

function policyEvent(before: PolicyDefinition | null, after: PolicyDefinition | null, clearedKey: string): BrokerEvent {
  if (after === null) return event(clearedKey, { name: before?.name ?? '', vhost: before?.vhost ?? '' });
  const { vhost, name, pattern, priority, applyTo, definition } = after;
  return event('policy.set', {
    vhost,
    name,
    pattern,
    priority,
    'apply-to': applyTo,
    definition: plain(hiddenMembers(definition)),
  });
}

/** Returns the events of a changed parameter. Global parameters have no vhost. */
function parameterEvents(
  before: ParameterDefinition | null,
  after: ParameterDefinition | null,
): readonly BrokerEvent[] {
  const row = after ?? before;
  if (row === null || row.component === LINK_STATE) return [];
  const { component, vhost, name } = row;
  const common = { component, name, ...(vhost === '' ? {} : { vhost }) };
  if (after === null) return [event('parameter.cleared', common)];
  const { value } = withoutCredentials({ name, value: storedJson(after.value) });
  return [event('parameter.set', { ...common, value: plain(value) })];
}
