/** `migrate check` names the declarations that Warren would refuse. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import amqp from 'amqplib';
import type { Definitions } from '../../../node/plugins/migration/items.ts';
import { findingsOfRefusals } from '../../../node/plugins/migration/refusals.ts';
import type { Finding } from '../../../node/plugins/migration/review.ts';
import { startApiNode } from '../management/support/api.ts';

const vhost = '/';
const RULES = { checksWaysInto: () => true, isPassiveFree: true };
const OWN = '^(events$|billing\\.)';
const BILLING = {
  permissions: [{ user: 'billing', vhost, configure: '^billing\\.', write: OWN, read: OWN }],
  topic_permissions: [{ user: 'billing', vhost, exchange: 'events', write: '^billing\\.', read: '^order\\.' }],
  exchanges: [{ name: 'events', vhost, type: 'topic' }],
};

const namesIn = (findings: readonly Finding[], text: RegExp) => findings.find((it) => text.test(it.text))?.names ?? [];
const retryQueue = (name: string, key?: string) => {
  const table = { 'x-dead-letter-exchange': 'events', ...(key && { 'x-dead-letter-routing-key': key }) };
  return { vhost, name, arguments: table };
};

test('the check names exactly the queues that Warren then refuses to their user', async (t) => {
  const [old, warren] = [await startApiNode(t, { config: { cluster_name: 'old' } }), await startApiNode(t)];
  const definitions = { ...BILLING, users: [{ name: 'billing', password: 'pw', tags: [] }] };
  const input = { step: 'check', url: `http://guest:guest@127.0.0.1:${old.api.port}` };
  const check = async () => (await warren.api.ok('POST', '/api/operations/migration_step', input)).findings;
  await old.api.ok('POST', '/api/definitions', definitions);
  assert.deepEqual(namesIn(await check(), /only some topics/), ["user 'billing' in '/' for exchange 'events'"]);

  const queues = [
    ...Array.from({ length: 6 }, (_, i) => retryQueue(`billing.retry${i}`)),
    retryQueue('billing.forging', 'order.paid'),
    retryQueue('billing.late', 'billing.late'),
  ];
  await old.api.ok('POST', '/api/definitions', { queues: [...queues, retryQueue('of-others')] });
  const named = namesIn(await check(), /lack a topic permission/);
  await warren.api.ok('POST', '/api/definitions', definitions);
  const connection = await amqp.connect(warren.amqpUrl.replace('//', '//billing:pw@'));
  const refused: string[] = [];
  for (const { name, arguments: table } of queues) {
    const channel = (await connection.createChannel()).on('error', () => {}); // the call is rejected too
    await channel
      .assertQueue(name, { arguments: table })
      .catch(() => refused.push(`user 'billing' in '/' for queue '${name}'`));
  }
  await connection.close();
  assert.equal(refused.length, 7);
  assert.deepEqual(named.toSorted(), refused.toSorted());
});

test('the check names alternate exchanges and bindings too, unless the setting allows them', async () => {
  const binding = { vhost, source: 'billing.out', destination: 'events', destination_type: 'exchange' };
  const all: Definitions = {
    ...BILLING,
    exchanges: [
      { name: 'events', vhost, type: 'x-delayed-message', arguments: { 'x-delayed-type': 'topic' } },
      { name: 'billing.out', vhost, type: 'topic', arguments: { 'alternate-exchange': 'events' } },
    ],
    bindings: ['billing.sent', 'billing.#'].map((routing_key) => ({ ...binding, routing_key })),
  };
  const findings = await findingsOfRefusals(all, [], RULES);
  assert.deepEqual(namesIn(findings, /lack a topic permission/), [
    "user 'billing' in '/' for exchange 'billing.out'",
    "user 'billing' in '/' for the binding 'billing.#' from 'billing.out' to 'events'",
  ]);
  assert.equal(namesIn(findings, /route by topics/).length, 1);
  const lenient = await findingsOfRefusals(all, [], { ...RULES, checksWaysInto: () => false });
  assert.deepEqual(namesIn(lenient, /topic permission for|some topics/), []);
});

test('the check names the passive declarations that a consumer, a publisher or a probe may need', async () => {
  const grant = (user: string, write: string, read: string) => ({ user, vhost, configure: '', write, read });
  const all: Definitions = {
    permissions: [
      grant('consumer', '', '^jobs$'),
      grant('sender', '^amq\\.default$', ''),
      grant('probe', '', ''),
      grant('publisher', '^events$', ''),
      grant('all', '.*', ''),
    ],
    exchanges: BILLING.exchanges,
    bindings: [{ vhost, source: 'events', destination: 'jobs', destination_type: 'queue' }],
  };
  const live = [{ vhost, name: 'jobs' }];
  assert.deepEqual(namesIn(await findingsOfRefusals(all, live, RULES), /passive/), [
    "user 'consumer' in '/' (exchange 'events')",
    "user 'sender' in '/' (queue 'jobs')",
    "user 'probe' in '/' (queue 'jobs')",
  ]);
  assert.deepEqual(await findingsOfRefusals(all, live, { ...RULES, isPassiveFree: false }), []);
  assert.deepEqual(namesIn(await findingsOfRefusals(all, live, { ...RULES, checksMax: 30 }), /too many/), ["'/'"]);
});
