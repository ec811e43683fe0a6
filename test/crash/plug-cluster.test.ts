/** The steps of plug-steps.test.ts on a member of a cluster. */
import { test } from 'node:test';
import { PATIENT_CLUSTER } from '../clustered/support/local-cluster.ts';
import { freePort } from '../support/broker/ports.ts';
import { isLongRun } from '../support/case-count.ts';
import { PluggedNode } from '../support/power/plugged-node.ts';
import { CLUSTER_STEPS, interruptEachSync } from './plug-steps.ts';

for (const step of isLongRun ? CLUSTER_STEPS : CLUSTER_STEPS.slice(0, 1)) {
  test(`in a cluster, a power failure does not tear ${step.name}`, async (t) =>
    interruptEachSync(t, step, await newPair()));
}

async function newPair(): Promise<PluggedNode[]> {
  const names = ['plugged@127.0.0.1', 'partner@127.0.0.1'];
  const shared = Object.fromEntries(PATIENT_CLUSTER.map((option) => option.split('=').slice(1)));
  for (const [i, name] of names.entries()) {
    shared[`cluster_formation.classic_config.nodes.${i}`] = `${name}:${await freePort()}`;
  }
  return names.map(
    (name) => new PluggedNode({ settings: { ...shared, 'cluster.interface': '127.0.0.1', 'warren.node_name': name } }),
  );
}
