/** The short labels of findings, for badges and lists. */
import { capital } from '../../base/words.ts';
import type { StateName } from '../states.ts';
import type { Severity } from './finding-types.ts';

type States = Readonly<Record<string, StateName>>;

/** A problem or a warning about a state has the name of that state, as the lists show it. */
const STATES: States = {
  blocked: 'blocked',
  'confirms-waiting': 'stuck',
  'consumer-lag': 'lagging',
  'full-disk': 'disk alarm',
  'global-prefetch': 'stuck',
  held: 'throttled',
  'invalid-definition': 'invalid',
  'leader-down': 'down',
  'memory-alarm': 'memory alarm',
  minority: 'minority',
  'no-consumers': 'no consumers',
  'no-disk-room': 'blocked',
  'no-leader': 'down',
  'no-retention': 'no retention',
  'node-down': 'down',
  'node-drained': 'drained',
  'node-silent': 'no answer',
  paused: 'paused',
  'publishers-paused': 'throttled',
  'replicas-filling': 'not in sync',
  'replicas-missing': 'replica down',
  'requeue-loop': 'requeue loop',
  'session-down': 'down',
  'set-aside-limit': 'held back',
  'store-down': 'down',
  'task-blocked': 'blocked',
  'task-failed': 'failed',
  'task-unassigned': 'unassigned',
  'task-waiting': 'waiting',
  'window-closed': 'stuck',
};
const STATES_BY_SEVERITY: Readonly<Record<Severity, States>> = {
  problem: {
    ...STATES,
    'consumer-paused': 'stuck',
    full: 'full',
    'max-unacked': 'stuck',
    'no-credit': 'stuck',
    prefetch: 'stuck',
  },
  warning: { ...STATES, full: 'nearly full' },
  note: {},
};

const LABELS: Readonly<Record<Severity, Readonly<Record<string, string>>>> = {
  problem: {
    clock: 'Wrong clock',
    'dead-letter-exchange-missing': 'Losing messages',
    'dead-letters-overdue': 'Dead letters',
    'dead-letters-stuck': 'No route',
    'dead-letters-unroutable': 'Losing messages',
    'invalid-policy': 'Invalid',
    'lost-disk': 'Lost disk',
    'messages-lost': 'Possible loss',
    'no-majority': 'No majority',
    'other-cluster': 'Other cluster',
    'slow-disk': 'Slow disk',
    'slow-network': 'Slow network',
    'slow-process': 'Overloaded',
    'stalled-disk': 'Disk stalled',
    'task-dropping': 'Losing messages',
    'type-missing': 'No plugin',
    unroutable: 'Unroutable',
    'wrong-binding': 'Wrong binding',
  },
  warning: {
    'consumer-paused': 'Slow',
    'consumer-share': 'Slow',
    'consumer-timeout': 'Near timeout',
    'credit-withheld': 'Throttled',
    'dead-letter-exchange-missing': 'No route',
    'dead-letters-held': 'Dead letters',
    'dead-letters-lost': 'Lost messages',
    'dead-letters-unroutable': 'No route',
    'dropped-delivery-limit': 'Lost messages',
    'dropped-rejected': 'Lost messages',
    'features-disabled': 'Upgrade open',
    'group-blocked': 'Slow',
    'large-unread': 'Slow',
    'left-queue': 'No link',
    'no-credit': 'No credit',
    'no-dead-letters': 'No dead letters',
    'no-effect': 'No effect',
    'not-examined': 'Incomplete',
    prefetch: 'Slow',
    'slow-acknowledgement': 'Slow',
    taken: 'Slow',
    'task-error': 'Task error',
    'unaffected-consumers': 'No effect',
    unroutable: 'Unroutable',
    'wrong-binding': 'Wrong binding',
    'zone-loss': 'Needs one zone',
    'zone-majority': 'Needs one zone',
  },
  note: { 'dead-letters-waiting': 'Dead letters', 'no-effect': 'No effect', 'session-offline': 'Offline' },
};

export function labelOf(severity: Severity, code: string): string {
  return capital(STATES_BY_SEVERITY[severity][code] ?? LABELS[severity][code] ?? severity);
}
