/**
 * When one method frees several consumers, Warren serves them in turn (docs/getting-started/differences.md). RabbitMQ serves
 * those of a queue in the alphabetical order of their tags, and its queues race for a free slot of a global prefetch.
 */
import type { Script, Step } from './script.ts';

type Lines = readonly string[];

/**
 * Returns a script in which the brokers have no choice between consumers. Returns null if that choice cannot explain
 * their different answers to a step.
 */
export function withFixedTurns(script: Script, step: number, warren: Lines = [], rabbit: Lines = []): Script | null {
  const played = script.slice(0, step + 1);
  const limit = played.find(
    (one) => one.kind === 'method' && one.name === 'basic.qos' && one.fields['global'] === true,
  );
  if (limit !== undefined) {
    const count = deliveryCount(warren);
    return count > 0 && count === deliveryCount(rabbit) ? withOneConsumer(script, placeOf(limit)) : null;
  }
  return played.some(freesSeveral) && anonymous(warren) === anonymous(rabbit) ? withRankedConsumers(script) : null;
}

/** Ranks would not help here, because consumers of all priorities take turns at a global prefetch. */
function withOneConsumer(script: Script, place: string): Script {
  const consumes = script.filter((step) => isConsume(step) && placeOf(step) === place);
  return script.filter((step) => consumes.indexOf(step) < 1);
}

/** Gives the consumers priorities in the order of their tags. */
function withRankedConsumers(script: Script): Script {
  const tags = script.flatMap((step) => (isConsume(step) ? String(step.fields['consumerTag']) : [])).sort();
  return script.map((step) => {
    if (!isConsume(step)) return step;
    const priority = -1 - tags.indexOf(String(step.fields['consumerTag']));
    const ranked = { 'x-priority': priority, ...Object(step.fields['arguments'] ?? {}) };
    return { ...step, fields: { ...step.fields, arguments: ranked } };
  });
}

function freesSeveral(step: Step): boolean {
  if (step.kind === 'method') return /recover|commit/.test(step.name);
  return step.kind === 'settle' && step.method !== 'basic.reject' && step.multiple;
}

function isConsume(step: Step): step is Step & { kind: 'method' } {
  return step.kind === 'method' && step.name === 'basic.consume';
}

function placeOf(step: Step): string {
  return 'at' in step ? `${step.at.connection}.${step.at.channel}` : '';
}

function deliveryCount(lines: Lines): number {
  return lines.filter((line) => line.includes('basic.deliver')).length;
}

function anonymous(lines: Lines): string {
  return lines
    .map((line) => line.replace(/to \S+: |"consumerTag":"[^"]*"/g, ''))
    .sort()
    .join('\n');
}
