/** The queue arguments and policy keys that the forms offer as shortcuts. The server validates them. */
import { type OptionSource, type OptionSubject, QUEUE_OPTIONS } from '../../../../../cluster/metadata/queue-options.ts';
import type { Preset } from './arguments.tsx';

const SUBJECTS: Readonly<Record<string, readonly OptionSubject[]>> = {
  exchanges: ['exchange'],
  queues: ['classic', 'quorum', 'stream'],
  classic_queues: ['classic'],
  quorum_queues: ['quorum'],
  streams: ['stream'],
};

export function policyPresets(applyTo: string, isOperator: boolean): Preset[] {
  return presets(isOperator ? 'operator' : 'policy', (subject) => SUBJECTS[applyTo]?.includes(subject) ?? true);
}

export function argumentPresets(queueType: OptionSubject): Preset[] {
  return presets('argument', (subject) => subject === queueType);
}

function presets(source: OptionSource, isWanted: (subject: OptionSubject) => boolean): Preset[] {
  return [...QUEUE_OPTIONS].flatMap(([key, { kind, of, setBy, form }]) => {
    if (form === null || !setBy.includes(source) || !(form.of ?? of).some(isWanted)) return [];
    const name = source === 'argument' ? `x-${key}` : key;
    return [{ name, type: kind === 'milliseconds' ? 'number' : kind, label: form.label, hint: form.hint }];
  });
}
