/** The short labels of findings, for badges and lists. */
import type { Severity } from './finding-types.ts';

const LABELS: Readonly<Record<Severity, Readonly<Record<string, string>>>> = {
  problem: {
    alarm: 'Alarm',
    blocked: 'Blocked',
    'consumer-paused': 'Not reading',
    'dead-letter-exchange-missing': 'Losing messages',
    'dead-letters-unroutable': 'Losing messages',
    full: 'Full',
    'global-prefetch': 'Stuck',
    'invalid-definition': 'Invalid',
    'invalid-policy': 'Invalid',
    'leader-down': 'Unavailable',
    'lost-disk': 'Lost disk',
    minority: 'Minority',
    'no-consumers': 'No consumers',
    'no-credit': 'No credit',
    'no-leader': 'Unavailable',
    'no-majority': 'No majority',
    'node-down': 'Down',
    'other-cluster': 'Other cluster',
    prefetch: 'Stuck',
    'session-down': 'Unavailable',
    'store-down': 'Unavailable',
    'task-dropping': 'Losing messages',
    'task-failed': 'Task failed',
    'task-unassigned': 'Not running',
    'type-missing': 'No plugin',
    unroutable: 'Unroutable',
    'window-closed': 'Stuck',
    'wrong-binding': 'Wrong binding',
  },
  warning: {
    alarm: 'Alarm',
    'consumer-lag': 'Lagging',
    'consumer-timeout': 'Near timeout',
    'credit-withheld': 'Throttled',
    full: 'Nearly full',
    held: 'Throttled',
    'no-consumers': 'No consumers',
    'no-credit': 'No credit',
    'no-retention': 'No retention',
    'node-down': 'Down',
    'node-silent': 'No answer',
    'not-examined': 'Incomplete',
    prefetch: 'Slow',
    'publishers-paused': 'Throttled',
    'replicas-filling': 'Not in sync',
    'replicas-missing': 'Replica down',
    'slow-acknowledgement': 'Slow',
    'task-error': 'Task error',
    'task-waiting': 'Not running',
    unroutable: 'Unroutable',
    'wrong-binding': 'Wrong binding',
  },
  note: { 'dead-letters-waiting': 'Dead letters', 'session-offline': 'Offline' },
};

const DEFAULTS: Readonly<Record<Severity, string>> = { problem: 'Problem', warning: 'Warning', note: 'Note' };

export function labelOf(severity: Severity, code: string): string {
  return LABELS[severity][code] ?? DEFAULTS[severity];
}
