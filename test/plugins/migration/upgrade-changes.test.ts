/**
 * `upgrade check` names the objects that each changed default affects, and no others. This file is replaced together with
 * node/plugins/migration/upgrade/release.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { warrenVersion } from '../../../node/base/version.ts';
import { entryOfSet } from '../../../node/config/config.ts';
import { effectiveSettings } from '../../../node/config/effective-settings.ts';
import type { Objects } from '../../../node/plugins/migration/upgrade/cluster-facts.ts';
import { changesOf, PREVIOUS_RELEASE } from '../../../node/plugins/migration/upgrade/release/changes.ts';
import { resolveConfig } from '../../support/config.ts';
import { RELEASES } from '../../support/releases.ts';

const vhost = '/';
const queue = (name: string, table = {}) => ({ vhost, name, durable: true, replicas: null, arguments: table });
const exchange = (name: string, type: string, table = {}) => ({ vhost, name, type, arguments: table });
const binding = (source: string, routing_key: string, destination: string, destination_type = 'queue') => {
  return { vhost, source, routing_key, destination, destination_type };
};
const rights = (user: string, pattern = '.*') => ({ vhost, user, configure: pattern, write: pattern, read: pattern });
const topics = (user: string, rule: string, name = 'events') => {
  return { vhost, user, exchange: name, write: rule, read: rule };
};

async function named(text: RegExp, objects: Partial<Objects>, settings: Record<string, string> = {}) {
  const all = { queues: [], exchanges: [], bindings: [], parameters: [], ...objects };
  const findings = await changesOf(all, new Map(Object.entries(settings)));
  return findings.find((finding) => text.test(finding.text))?.names ?? [];
}

test('the checks are those for the last release before this version', () => {
  const minorOf = (version: string | null) => version?.split('.', 2).join('.');
  const previous = RELEASES.findLast(({ version }) => version !== null && minorOf(version) !== minorOf(warrenVersion));
  assert.equal(minorOf(PREVIOUS_RELEASE), minorOf(previous!.version));
});

test('a refused binding is named with the users who can have made it, and otherwise its exchange is', async () => {
  const objects = {
    exchanges: [exchange('events', 'topic')],
    bindings: [binding('events', 'ann.#', 'ann'), binding('events', '#', 'ann'), binding('events', '#', 'audit')],
    permissions: [rights('ann', '^(ann|events)$')],
    topic_permissions: [topics('ann', '^{username}\\.')],
  };
  assert.deepEqual(await named(/binding stops routing/, objects), ["'#' from 'events' to queue 'ann' (user 'ann')"]);
  assert.deepEqual(await named(/lost all permissions/, objects), ["'events'"]);
  assert.deepEqual(await named(/./, { ...objects, bindings: objects.bindings.slice(0, 1) }), []);
});

test('a way into a topic exchange is named only if the previous release does not check it', async () => {
  const delayed = exchange('events', 'x-delayed-message', { 'x-delayed-type': 'topic' });
  const way = ["user 'ann' in '/' for queue 'q'"];
  for (const [exchanges, expected] of [
    [[], way],
    [[delayed], way],
    [[exchange('events', 'topic')], []],
  ] as const) {
    const queues = [queue('q', { 'x-dead-letter-exchange': 'events' })];
    const objects = { exchanges, queues, permissions: [rights('ann')], topic_permissions: [topics('ann', '^ann\\.')] };
    assert.deepEqual(await named(/lack a topic permission/, objects), expected);
  }
});

test('a binding with one key into a restricted exchange is named for CC and BCC', async () => {
  const objects = {
    exchanges: [exchange('events', 'topic'), exchange('in', 'direct')],
    bindings: [binding('in', 'ann.x', 'events', 'exchange'), binding('in', 'bob.x', 'events', 'exchange')],
    permissions: [rights('ann'), rights('admin')],
    topic_permissions: [topics('ann', '^ann\\.'), topics('admin', '.*')],
  };
  assert.deepEqual(await named(/^CC/, objects), ["'ann.x' from 'in' to exchange 'events' (user 'ann')"]);
});

test('two users are named if the keys of the longer name change their owner', async () => {
  for (const [shorter, longer, rule, longerRule, expected] of [
    ['ann', 'ann-lee', '^{username}-', null, 'lose'],
    ['ann', 'annie', '^{username}', null, 'lose'],
    ['lee', 'ann.lee', '\\.{username}$', null, 'lose'],
    ['ann', 'ann.lee', '^{username}\\.', '^ann\\.lee\\.', 'gain'],
    ['ann', 'ann.lee', '^{username}\\.', null, null],
    ['ann', 'ann-lee', '^{username}-', '.*', null],
    ['device-1', 'device-10', '^(cmd|state)\\.{username}\\.', null, null],
    ['device-1', 'device-10', '^{username}(\\.|$)', null, null],
    ['device-1', 'device-10', '^d\\.{username}(\\..*)?$', null, null],
    ['lee', 'ann-lee', '^{username}-', null, null],
  ] as const) {
    const objects = { topic_permissions: [topics(shorter, rule), topics(longer, longerRule ?? rule)] };
    for (const verb of ['lose', 'gain']) {
      const pairs = verb === expected ? [`'${shorter}' and '${longer}' on exchange 'events'`] : [];
      assert.deepEqual(await named(new RegExp(`may ${verb} the keys`), objects), pairs, `${longer} ${rule}`);
    }
  }
});

test('users and exchanges are named for tokens only if another backend gives rights', async () => {
  const objects = { exchanges: [exchange('db', 'x-influxdb-storage')], topic_permissions: [topics('ann', '^a')] };
  for (const [backends, isNamed] of [
    [['auth_backends.1=internal', 'auth_backends.2=oauth2'], true],
    [['auth_backends.1.authn=oauth2', 'auth_backends.1.authz=internal'], false],
  ] as const) {
    const config = resolveConfig(backends.map((line) => entryOfSet(line)!));
    const settings = Object.fromEntries(effectiveSettings(config).filter((row) => row[2] !== 'default'));
    assert.deepEqual(await named(/same user name/, objects, settings), isNamed ? ["user 'ann'"] : []);
    assert.deepEqual(await named(/^Tokens/, objects, settings), isNamed ? ["'db'"] : []);
  }
});

test('a queue is named if its dead letters can be stranded', async () => {
  const objects = {
    exchanges: [
      ...['empty', 'all', 'outer', 'cycle', 'to-full'].map((name) => exchange(name, 'fanout')),
      exchange('direct', 'direct'),
      exchange('topic', 'topic'),
      exchange('rescued', 'direct', { 'alternate-exchange': 'all' }),
    ],
    bindings: [
      binding('all', '', 'target'),
      binding('direct', 'a', 'target'),
      binding('topic', 'a.#.*.z', 'target'),
      binding('outer', '', 'empty', 'exchange'),
      binding('cycle', '', 'cycle', 'exchange'),
      binding('to-full', '', 'full'),
    ],
  };
  const targets = [queue('target'), queue('full', { 'x-max-length': 5, 'x-overflow': 'reject-publish' })];
  for (const [name, key, strategy, isNamed] of [
    ['missing', null, null, true],
    ['missing', null, 'at-most-once', false],
    ['empty', null, null, true],
    ['outer', null, null, true],
    ['to-full', null, null, true],
    ['all', 'any', null, false],
    ['cycle', null, null, false],
    ['rescued', 'b', null, false],
    ['direct', null, null, false],
    ['direct', 'a', null, false],
    ['direct', 'b', null, true],
    ['topic', 'a.y.z', null, false],
    ['topic', 'a.x.x.y.z', null, false],
    ['topic', 'a.z', null, true],
    ['', 'target', null, false],
    ['', 'gone', null, true],
  ] as const) {
    const table = {
      'x-dead-letter-exchange': name,
      'x-dead-letter-routing-key': key,
      'x-dead-letter-strategy': strategy,
    };
    const queues = [...targets, queue('q', table)];
    assert.deepEqual(await named(/dead letters/, { ...objects, queues }), isNamed ? ["'q'"] : [], `${name} ${key}`);
  }
});

test('persistent MQTT sessions are named unless their expiry is configured', async () => {
  const queues = [queue('mqtt-subscription-aqos1'), { ...queue('mqtt-subscription-bqos0'), durable: false }];
  assert.deepEqual(await named(/MQTT/, { queues }), ["'mqtt-subscription-aqos1'"]);
  assert.deepEqual(await named(/MQTT/, { queues }, { 'mqtt.max_session_expiry_interval_seconds': '60' }), []);
});

test('each link is named for the changes that apply to it', async () => {
  const shovel = (name: string, value: object) => {
    return { vhost, name, component: 'shovel', value: { 'src-uri': 'amqp://', 'dest-uri': 'amqp://far', ...value } };
  };
  const objects = {
    parameters: [
      shovel('plain', { 'src-queue': 'a', 'dest-queue': 'b' }),
      shovel('loop', { 'src-queue': 'a', 'dest-uri': 'amqp://' }),
      shovel('confirming', { 'src-queue': 'a', 'dest-exchange': 'e' }),
      shovel('bound', { 'src-exchange': 'e', 'dest-exchange': 'e', 'ack-mode': 'on-publish' }),
    ],
    policies: ['exchanges', 'queues'].map((name) => {
      return { vhost, name, 'apply-to': name, definition: { 'federation-upstream-set': 'all' } };
    }),
  };
  assert.deepEqual(await named(/do not run/, objects), ["shovel 'loop'"]);
  assert.deepEqual(await named(/has no binding/, objects), ["shovel 'confirming'"]);
  for (const text of [/keeps the messages/, /scheduled/]) {
    assert.deepEqual(await named(text, objects), ["shovel 'bound'", "federation policy 'exchanges'"]);
  }
});
