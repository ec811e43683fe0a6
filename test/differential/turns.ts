/**
 * When one method frees several consumers of a queue, Warren serves them in turn. RabbitMQ frees and serves one after the
 * other, in the alphabetical order of their tags. From then on, their turns can differ (docs/getting-started/differences.md).
 */
import type { Outcome } from './player.ts';
import type { Script, Step } from './script.ts';

/** True if such a method has occurred by this step, and the answers to the step differ only in their consumers. */
export function differsInTurns(script: Script, step: number, warren: Outcome, rabbit: Outcome): boolean {
  const anonymous = (outcome: Outcome): string =>
    (outcome[step] ?? [])
      .map((line) => line.replace(/to \S+: |"consumerTag":"[^"]*"/g, ''))
      .sort()
      .join('\n');
  return script.slice(0, step + 1).some(freesSeveral) && anonymous(warren) === anonymous(rabbit);
}

/** Gives the consumers priorities in the order of their tags, so that both brokers must choose the same consumer. */
export function withRankedConsumers(script: Script): Script {
  const tags = script.flatMap((step) => (step.kind === 'method' ? String(step.fields['consumerTag']) : [])).sort();
  return script.map((step) => {
    if (step.kind !== 'method' || step.name !== 'basic.consume') return step;
    const priority = -1 - tags.indexOf(String(step.fields['consumerTag']));
    const ranked = { 'x-priority': priority, ...Object(step.fields['arguments'] ?? {}) };
    return { ...step, fields: { ...step.fields, arguments: ranked } };
  });
}

function freesSeveral(step: Step): boolean {
  if (step.kind === 'method') return /recover|commit/.test(step.name);
  return step.kind === 'settle' && step.method !== 'basic.reject' && step.multiple;
}
