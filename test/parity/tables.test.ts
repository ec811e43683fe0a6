/**
 * The tables of the comparison are complete, and agree with the recording and with the manual.
 */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { repositoryRoot } from '../support/repository-root.ts';
import { casesOf } from './cells.ts';
import { differences } from './comparison.ts';
import { events } from './events.ts';
import { REFERENCE_VERSION } from './nodes.ts';
import { type QueueCase, queueCases } from './queues.ts';
import { parseRecording } from './recording.ts';

const read = (path: string): string => readFileSync(join(repositoryRoot, path), 'utf8');

/** Pairs that RabbitMQ refuses, or in which the queue would end or stand still without any event. */
const IMPOSSIBLE = [
  'quorum not-durable',
  'quorum auto-delete',
  'quorum priorities',
  'auto-delete none',
  'expires none',
  'expires dead-letters',
  'single-active none',
];

function valuesOf(queue: QueueCase): readonly string[] {
  const { copies, leader, life, feature, messages, consumers, publisherNode } = queue;
  return [copies, `leader-${leader}`, life, feature, messages, consumers, publisherNode === leader ? 'near' : 'far'];
}

test('each possible pair of values has a queue', () => {
  const rows = queueCases
    .filter(({ name }) => !/slow|backlog|exclusive|at-least-once|late-route/.test(name))
    .map(valuesOf);
  const columns = rows[0]!.map((_, i) => [...new Set(rows.map((row) => row[i]!))]);
  const pairs = columns.flatMap((ones, i) =>
    ones.flatMap((one) => columns.slice(i + 1).flatMap((others) => others.map((other) => [one, other]))),
  );
  const missing = pairs.filter((pair) => !rows.some((row) => pair.every((value) => row.includes(value))));
  assert.deepEqual(missing.map((pair) => pair.join(' ')).sort(), IMPOSSIBLE.toSorted());
});

test('the recording has only cells that exist', () => {
  const recording = parseRecording(read(`test/parity/rabbitmq-${REFERENCE_VERSION}.txt`));
  const recorded = Object.entries(recording).flatMap(([event, cells]) =>
    Object.keys(cells).map((name) => `${event} ${name}`),
  );
  const existing = new Set(events.flatMap((event) => casesOf(event).map(({ name }) => `${event.name} ${name}`)));
  assert.deepEqual(
    recorded.filter((cell) => !existing.has(cell)),
    [],
  );
});

test('each deliberate difference has its row in the manual', () => {
  const manual = read('docs/getting-started/differences.md');
  assert.deepEqual(
    differences.filter(({ subject }) => !manual.includes(`\n| ${subject} |`)),
    [],
  );
});
