/** Policies, limits, parameters, the cluster name and features over HTTP. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { startApiNode } from '../support/api.ts';
import { runSteps, userWithTag } from './steps.ts';

const POLICY = { pattern: '^q', definition: { 'max-length': 1 } };

test('policies and operator policies are validated, set, listed and deleted', async (t) => {
  const { api } = await startApiNode(t);
  for (const kind of ['policies', 'operator-policies']) {
    const path = `/${kind}/%2F/p`;
    await runSteps(api, [
      [`PUT ${path}`, { pattern: 'a' }, 400, /key_missing,definition/],
      [`PUT ${path}`, { ...POLICY, priority: 'a' }, 400, /^Validation failed\n\npriority should be an integer/],
      [`PUT ${path}`, { ...POLICY, definition: { nosuch: 1 } }, 400, /are not recognised policy settings/],
      [`PUT ${path}`, { ...POLICY, 'apply-to': 'zz' }, 400, /apply-to 'zz' unrecognised/],
      [`PUT ${path}`, POLICY, 201],
      [`PUT ${path}`, { ...POLICY, priority: 2 }, 204],
      [`GET /${kind}?page=1`, null, 200, [{ vhost: '/', name: 'p', ...POLICY, priority: 2, 'apply-to': 'all' }]],
      [`DELETE ${path}`, null, 204],
      [`DELETE ${path}`, null, 404],
    ]);
  }
});

test('setting or removing one limit keeps the other', async (t) => {
  const { api } = await startApiNode(t);
  await runSteps(api, [
    ['PUT /vhost-limits/%2F/max-queues', { value: 0 }, 204],
    ['PUT /vhost-limits/%2F/max-connections', { value: 5 }, 204],
    ['GET /vhost-limits', null, 200, [{ vhost: '/', value: { 'max-connections': 5, 'max-queues': 0 } }]],
    ['DELETE /vhost-limits/%2F/max-queues', null, 204],
    ['GET /parameters/vhost-limits?columns=value', null, 200, [{ value: { 'max-connections': 5 } }]],
    ['PUT /vhost-limits/%2F/max-connections', { value: -2 }, 204],
    ['GET /vhost-limits/%2F', null, 200, [{ vhost: '/', value: { 'max-connections': -2 } }]],
    ['PUT /vhost-limits/%2F/nosuch', { value: 1 }, 400, /Unrecognised terms/],
    ['PUT /vhost-limits/%2F/max-queues', { value: 'a' }, 400, /max-queues should be a number/],
    ['PUT /vhost-limits/nosuch/max-queues', { value: 1 }, 404, { error: 'not_found', reason: 'vhost_not_found' }],
    ['PUT /user-limits/guest/max-channels', { value: 1 }, 204],
    ['PUT /user-limits/guest/max-connections', { value: 2 }, 204],
    ['DELETE /user-limits/guest/max-channels', null, 204],
    ['GET /user-limits/guest', null, 200, [{ user: 'guest', value: { 'max-connections': 2 } }]],
    ['PUT /user-limits/nosuch/max-channels', { value: 1 }, 400, /no_such_user/],
  ]);
});

test('a policymaker cannot use parameters to lift limits, and cannot read the limits of other users', async (t) => {
  const { api } = await startApiNode(t);
  await runSteps(api, [
    ['PUT /parameters/vhost-limits/%2F/limits', { value: { 'max-queues': 1 } }, 201],
    ['PUT /parameters/operator_policy/%2F/p', { value: POLICY }, 201],
    ['GET /operator-policies?columns=pattern,definition', null, 200, [POLICY]],
    ['PUT /user-limits/guest/max-channels', { value: 1 }, 204],
  ]);
  await runSteps(await userWithTag(api, 'policymaker'), [
    ['PUT /parameters/vhost-limits/%2F/limits', { value: {} }, 401],
    ['DELETE /parameters/vhost-limits/%2F/limits', null, 401],
    ['PUT /parameters/operator_policy/%2F/p', { value: POLICY }, 401],
    ['DELETE /parameters/operator_policy/%2F/p', null, 401],
    ['GET /user-limits/guest', null, 401],
    ['GET /user-limits', null, 200, []],
  ]);
  await runSteps(api, [
    ['DELETE /parameters/vhost-limits/%2F/limits', null, 204],
    ['DELETE /parameters/operator_policy/%2F/p', null, 204],
    [
      'PUT /parameters/shovel/%2F/s',
      { value: {} },
      400,
      /^Validation failed\n\ncomponent shovel not found; enable the plugin rabbitmq_shovel\n$/,
    ],
    ['GET /parameters', null, 200, []],
  ]);
});

test('a policymaker changes only the global parameters that have no effect on the broker', async (t) => {
  const { api } = await startApiNode(t);
  const policymaker = await userWithTag(api, 'policymaker');
  for (const [name, value] of [
    ['cluster_name', 'mine'],
    ['quorum_queue_behaviour', '4.0'],
    ['mqtt_default_vhosts', { 'CN=pump': '/' }],
    ['mqtt_port_to_vhost_mapping', { 1883: '/' }],
    ['imported_definition_hash', 'abc'],
  ] as const) {
    await runSteps(policymaker, [[`PUT /global-parameters/${name}`, { value }, 401]]);
    await api.ok('PUT', `/api/global-parameters/${name}`, { value });
    await runSteps(policymaker, [
      [`DELETE /global-parameters/${name}`, null, 401],
      [`GET /global-parameters/${name}`, null, 200, { name, value }],
    ]);
  }
  await runSteps(policymaker, [
    ['PUT /global-parameters/own', { value: 1 }, 201],
    ['DELETE /global-parameters/own', null, 204],
  ]);
});

test('global parameters are listed without credentials, and include the cluster name', async (t) => {
  const { api } = await startApiNode(t);
  const value = { uris: ['amqp://u:s/e#c@h/v', 'amqps://h?password=s@c&a=1', 'see https://u:sec@h/a@b'], n: 1 };
  const hidden = { uris: ['amqp://***@h/v', 'amqps://h?password=***&a=1', 'see https://***@h/a@b'], n: 1 };
  await runSteps(api, [
    ['PUT /global-parameters/g', { value: false }, 201],
    ['PUT /global-parameters/g', { value }, 204],
    ['GET /global-parameters/g', null, 200, { name: 'g', value }],
  ]);
  assert.deepEqual((await api.ok('GET', '/api/global-parameters'))[1], { name: 'g', value: hidden });
  await runSteps(api, [
    ['DELETE /global-parameters/g', null, 204],
    ['DELETE /global-parameters/g', null, 404],
    ['PUT /global-parameters/g', {}, 400, /key_missing,value/],
    ['PUT /global-parameters/internal_cluster_id', { value: 'x' }, 400, /cannot be changed/],
    ['PUT /cluster-name', { name: 'x'.repeat(256) }, 400, /1 to 255 bytes/],
    ['PUT /cluster-name', { name: 'east' }, 204],
    ['GET /cluster-name', null, 200, { name: 'east' }],
    ['GET /global-parameters/cluster_name', null, 200, { name: 'cluster_name', value: 'east' }],
  ]);
});

test('only known feature flags can be enabled, and a mirroring policy counts as a deprecated feature', async (t) => {
  const { api } = await startApiNode(t);
  await runSteps(api, [
    ['PUT /feature-flags/random_exchange/enable', {}, 204],
    ['PUT /feature-flags/nosuch/enable', {}, 400, /^unsupported$/],
    // A node without a data directory is a ram node.
    ['GET /deprecated-features/used?columns=name', null, 200, [{ name: 'ram_node_type' }]],
    ['PUT /policies/%2F/ha', { pattern: '', definition: { 'ha-mode': 'all' } }, 201],
    [
      'GET /deprecated-features/used?columns=name',
      null,
      200,
      [{ name: 'classic_queue_mirroring' }, { name: 'ram_node_type' }],
    ],
  ]);
});
