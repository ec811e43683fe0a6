/**
 * Removes parts of scripts in which the two brokers are known to differ, or in which the answer of RabbitMQ
 * depends on timing. Each known difference is listed in docs/getting-started/differences.md.
 */
import type { TableObject } from '../support/raw-client/table.ts';
import type { Place, Script, Step } from './script.ts';
import type { Fields } from './steps.ts';

/**
 * Removes what RabbitMQ's quorum queues do not support: global prefetch, conditional deletion, and punctual expiry.
 */
export function forQuorum(step: Step): Step {
  if (step.kind === 'publish') {
    const { expiration: _expiration, ...properties } = step.properties;
    return { ...step, properties };
  }
  if (step.kind !== 'method') return step;
  if (step.name === 'basic.qos') return { ...step, fields: { ...step.fields, global: false } };
  if (step.name === 'queue.delete') return { ...step, fields: { ...step.fields, ifEmpty: false, ifUnused: false } };
  return step;
}

/**
 * Restricts each publish to one queue if there are dead letters. Otherwise, a queue could get a message both
 * directly and as a dead letter of another queue, in any order. The publishes of a transaction arrive together, so they
 * all go to the same queue.
 */
export function withoutRaces(script: Step[]): Step[] {
  if (!tablesOf(script).some((table) => 'x-dead-letter-exchange' in table)) return script;
  const isTx = script.some((step) => step.kind === 'method' && step.name === 'tx.select');
  return script.map((step) => {
    if (step.kind !== 'publish') return step;
    const { CC: _copies, BCC: _blindCopies, ...headers } = Object(step.properties.headers ?? {});
    const routingKey = /^q/.test(step.routingKey) && !isTx ? step.routingKey : 'q1';
    return { ...step, exchange: '', routingKey, properties: { ...step.properties, headers } };
  });
}

/**
 * Commits the publishes of a transaction before their routes can change. RabbitMQ routes such a message when it is
 * published, Warren at the commit.
 */
export function withSettledRoutes(script: Script): Script {
  const transactional = new Set<string>();
  const uncommitted = new Map<string, Place>();
  return script.flatMap((step) => {
    if (!('at' in step)) return step;
    const key = JSON.stringify(step.at);
    if (step.kind === 'publish' && transactional.has(key)) uncommitted.set(key, step.at);
    if (step.kind !== 'method') return step;
    if (step.name === 'tx.select') transactional.add(key);
    if (!/declare|bind|delete/.test(step.name)) return step;
    const commits = [...uncommitted.values()].map(
      (at): Step => ({ kind: 'method', at, name: 'tx.commit', fields: {} }),
    );
    uncommitted.clear();
    return [...commits, step];
  });
}

/**
 * Makes the messages of a queue alike if it has several consumers. When their messages return together, RabbitMQ requeues
 * them consumer by consumer.
 */
export function withoutReturnOrder(script: Script): Script {
  const consumed = script.map((step) =>
    step.kind === 'method' && step.name === 'basic.consume' ? step.fields['queue'] : null,
  );
  const isShared = (queue: string): boolean => consumed.indexOf(queue) !== consumed.lastIndexOf(queue);
  const returnsSeveral = script.some((step) =>
    step.kind === 'method'
      ? /recover|commit/.test(step.name)
      : step.kind === 'settle' && step.method === 'basic.nack' && step.multiple,
  );
  if (!returnsSeveral) return script;
  return script.map((step) =>
    step.kind === 'publish' && isShared(step.routingKey) ? { ...step, bodyBytes: 0, properties: {} } : step,
  );
}

/** Lets no queue refuse a publish of a transaction. RabbitMQ then applies its acknowledgements, and Warren does not. */
export function withoutRefusedCommits(script: Script): Script {
  if (!script.some((step) => step.kind === 'method' && step.name === 'tx.select')) return script;
  return script.map((step) => {
    if (step.kind !== 'method' || !/^reject/.test(Object(step.fields['arguments'])['x-overflow'])) return step;
    return {
      ...step,
      fields: { ...step.fields, arguments: { ...Object(step.fields['arguments']), 'x-overflow': 'drop-head' } },
    };
  });
}

/** Warren has `DROPPING_POLICY` for the queues whose names begin like this. */
export const DROPPING_PREFIX = 'drop';
export const DROPPING_POLICY = { 'dead-letter-strategy': 'at-most-once' };

/**
 * Returns whether a dead letter may get a route or room after its death. RabbitMQ has dropped it by then, and Warren does so
 * only with `DROPPING_POLICY`. The other scripts show that clients do not notice the letters that Warren keeps.
 */
export function hasLateTargets(script: Script): boolean {
  const tables = tablesOf(script);
  if (!tables.some((table) => 'x-dead-letter-exchange' in table)) return false;
  const later = script.slice(script.findIndex((step) => step.kind === 'publish'));
  return (
    tables.some((table) => /^reject/.test(Object(table)['x-overflow'])) ||
    later.some((step) => step.kind === 'method' && /declare|bind/.test(step.name))
  );
}

/** RabbitMQ refuses times of more than ten years. Released versions of Warren accept them. */
export function withoutEndlessTimes(table: TableObject): TableObject {
  const isEndless = (key: string): boolean => /^x-(expires|message-ttl)$/.test(key) && table[key] === 2 ** 53;
  return Object.fromEntries(Object.entries(table).filter(([key]) => !isEndless(key)));
}

/** Warren's classic queues accept a leader locator, as those of RabbitMQ 4 do. */
export function withoutClassicLocator(table: TableObject): TableObject {
  const { 'x-queue-leader-locator': _locator, ...others } = table;
  return table['x-queue-type'] === 'quorum' ? table : others;
}

function tablesOf(script: readonly Step[]): readonly object[] {
  return script.map((step) => Object(step.kind === 'method' ? (step.fields['arguments'] ?? {}) : {}));
}

/**
 * Removes length limits and short times to live from scripts with priorities, because RabbitMQ's priority
 * queues expire messages late and drop the highest priority first. Also publishes only one message at a time,
 * because Warren sorts messages by priority if they arrive together.
 */
export function withoutPriorityLimits(script: Step[]): Step[] {
  if (!tablesOf(script).some((table) => 'x-max-priority' in table)) return script;
  return script.flatMap((step) => {
    if (step.kind === 'publish') {
      const { expiration: _expiration, ...properties } = step.properties;
      return { ...step, properties, times: 1 };
    }
    if (step.kind !== 'method') return step;
    if (step.name.startsWith('tx.')) return [];
    return step.name === 'queue.declare' ? { ...step, fields: withoutLimits(step.fields) } : step;
  });
}

function withoutLimits(fields: Fields): Fields {
  const {
    'x-message-ttl': _ttl,
    'x-max-length': _length,
    'x-max-length-bytes': _bytes,
    ...kept
  } = Object(fields['arguments'] ?? {});
  return { ...fields, arguments: kept };
}
