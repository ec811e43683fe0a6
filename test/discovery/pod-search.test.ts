/** Which pods must agree on founding a cluster, for each answer of a mock Kubernetes API. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { entryOfSet } from '../../node/config/config.ts';
import { STABLE_ANSWERS } from '../../node/discovery/peer-search.ts';
import { PodSearch, UNREACHABLE_MS } from '../../node/discovery/pod-search.ts';
import { resolveConfig } from '../support/config.ts';
import {
  accountSettings,
  claims,
  endpoints,
  FORBIDDEN,
  type KubernetesApi,
  startKubernetesApi,
  statefulSet,
  WITH_VOLUMES,
} from '../support/kubernetes-api.ts';

const nameOf = (ordinal: number): string => `rabbit@mq-${ordinal}.mq-nodes.team-7.svc`;

function searchOf(api: KubernetesApi, ordinal: number, hint = 0, clock = { monotonicMs: () => 0 }): PodSearch {
  const settings = { ...accountSettings(api), ...(hint > 0 && { 'cluster_formation.target_cluster_size_hint': hint }) };
  const entries = Object.entries(settings).map((entry) => entryOfSet(entry.join('='))!);
  return new PodSearch(resolveConfig(entries).values, nameOf(ordinal), api.environment, clock);
}

/** Returns the founders and the number of API answers needed to find them, or the reason why there are none. */
async function settle(search: PodSearch) {
  for (let answers = 1; ; answers++) {
    const { names, obstacle } = await search.ask();
    if (obstacle === null) return { names, answers };
    if (answers > STABLE_ANSWERS) return obstacle;
  }
}

test('the founders are all replicas, or the existing pods if they start in order', async (context) => {
  const api = await startKubernetesApi(context);
  const parallel = { replicas: 3, podManagementPolicy: 'Parallel' };
  for (const [spec, existing, own, founders, answers] of [
    [parallel, 1, 0, [0, 1, 2], 1],
    [{ ...parallel, ordinals: { start: 4 } }, 3, 5, [4, 5, 6], 1],
    [{ replicas: 1 }, 1, 0, [0], 1],
    [{ replicas: 1 }, 3, 0, [0, 1, 2], STABLE_ANSWERS],
    [{ replicas: 3 }, 1, 0, [0], STABLE_ANSWERS],
    [{ replicas: 3 }, 1, 1, [0, 1], STABLE_ANSWERS],
    [{ replicas: 3 }, 3, 0, [0, 1, 2], 1],
  ] as const) {
    api.answer = statefulSet(spec.replicas, { spec, status: { replicas: existing } });
    assert.deepEqual(await settle(searchOf(api, own)), { names: founders.map(nameOf), answers }, api.answer.body);
  }
});

test('with endpoints only, the founders are pod 0 up to the highest pod that was ever listed', async (context) => {
  const api = await startKubernetesApi(context);
  api.answer = FORBIDDEN;
  const search = searchOf(api, 1);
  for (const [ready, notReady, founders, answers] of [
    [['other-7'], ['mq-1'], [0, 1], STABLE_ANSWERS],
    [['mq-1'], ['mq-3'], [0, 1, 2, 3], STABLE_ANSWERS],
    [['mq-1'], [], [0, 1, 2, 3], 1],
  ] as const) {
    api.endpoints = endpoints(ready, notReady);
    assert.deepEqual(await settle(search), { names: founders.map(nameOf), answers });
  }
});

test('without a usable answer there are no founders, and the reason is given', async (context) => {
  const api = await startKubernetesApi(context);
  api.answer = FORBIDDEN;
  for (const [answer, reason] of [
    [FORBIDDEN, /needs get on this StatefulSet.*needs get on endpoints.*target_cluster_size_hint/],
    [endpoints([]), /mq-nodes does not list this pod/],
    [{ status: 200, body: '<html>' }, /mq-nodes does not list this pod/],
  ] as const) {
    api.endpoints = answer;
    assert.match(String(await settle(searchOf(api, 0))), reason);
  }
});

test('a temporary failure of the API does not make the endpoints decide', async (context) => {
  const api = await startKubernetesApi(context);
  api.endpoints = endpoints(['mq-0']);
  for (const status of [429, 500, 503, 200]) {
    const search = searchOf(api, 0);
    api.answer = { status, body: '' };
    assert.match(String(await settle(search)), /^the pods of mq are not known/, `status ${status}`);
    api.answer = statefulSet(3);
    assert.deepEqual(await settle(search), { names: [0, 1, 2].map(nameOf), answers: 1 });
  }
});

test('a role that is granted late corrects the first ordinal that the endpoints suggested', async (context) => {
  const api = await startKubernetesApi(context);
  const search = searchOf(api, 5);
  api.answer = FORBIDDEN;
  api.endpoints = endpoints(['mq-4', 'mq-5']);
  await search.ask();
  api.answer = statefulSet(3, { spec: { replicas: 3, ordinals: { start: 4 } } });
  assert.deepEqual(await settle(search), { names: [4, 5, 6].map(nameOf), answers: 1 });
});

test('a size hint adds founders up to its majority, and never removes one', async (context) => {
  const api = await startKubernetesApi(context);
  for (const [hint, replicas, founders] of [
    [1, 3, [0, 1, 2]],
    [3, 2, [0, 1]],
    [3, 1, [0, 1]],
  ] as const) {
    api.answer = statefulSet(replicas, { spec: { replicas, podManagementPolicy: 'Parallel' }, status: { replicas } });
    const { names, needsAll } = await searchOf(api, 0, hint).ask();
    assert.deepEqual([names, needsAll], [founders.map(nameOf), true], `hint ${hint}, ${replicas} replicas`);
  }
});

test('the size hint alone decides only if the API is absent, refuses, or stays out of reach', async (context) => {
  const api = await startKubernetesApi(context);
  const byHint = { names: [nameOf(0)], answers: STABLE_ANSWERS };
  const clock = { nowMs: 0, monotonicMs: () => clock.nowMs };
  assert.deepEqual(await settle(searchOf({ ...api, environment: {} }, 0, 1)), byHint);
  api.answer = FORBIDDEN;
  assert.deepEqual(await settle(searchOf(api, 0, 1)), byHint);

  api.answer = statefulSet(3);
  const informed = searchOf(api, 0, 1);
  await informed.ask();
  api.answer = FORBIDDEN;
  assert.match(String(await settle(informed)), /are not known/, 'an earlier answer counts');

  api.answer = { status: 200, body: 'x'.repeat(5 << 20) }; // ends without a status, like a failed connection
  const unreachable = searchOf(api, 0, 1, clock);
  assert.match(String(await settle(unreachable)), /are not known/);
  clock.nowMs = UNREACHABLE_MS;
  assert.deepEqual(await settle(unreachable), { ...byHint, answers: 1 });
  api.answer = { status: 503, body: '' };
  assert.match(String(await settle(unreachable)), /answered 503/);
});

test('the volume claim of a pod that was scaled away prevents a new cluster until it is deleted', async (context) => {
  const api = await startKubernetesApi(context);
  const search = searchOf(api, 0);
  api.answer = statefulSet(1, { spec: { replicas: 1, ...WITH_VOLUMES }, status: { replicas: 1 } });
  api.claims = claims(['data-mq-0', 'data-mq-2']);
  assert.match(String(await settle(search)), /have left volume claims \(data-mq-2\)/);
  api.claims = { status: 500, body: '' };
  assert.match(String(await settle(search)), /answered 500/);
  for (api.claims of [claims(['data-mq-0', 'data-mq-old-2']), FORBIDDEN]) {
    assert.deepEqual(await settle(search), { names: [nameOf(0)], answers: 1 });
  }
});
