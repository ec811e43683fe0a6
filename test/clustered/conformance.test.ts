/**
 * Goal: a client can't distinguish a cluster from a single node. Method: the conformance suite runs through one of
 * three real nodes. Every queue has a replica on each node, and two of three queues are led by another node.
 */
import { after, before } from 'node:test';
import { runSuite } from '../conformance/stand-ins/suite.ts';
import { control, LocalCluster, PATIENT_CLUSTER } from './support/local-cluster.ts';

const policy = { 'ha-mode': 'all', 'queue-leader-locator': 'balanced' };

let environment: NodeJS.ProcessEnv = {};
let stop = async (): Promise<void> => {};

before(async () => {
  const cluster = new LocalCluster({ after: (cleanUp) => (stop = cleanUp) });
  const [, node] = await cluster.start(...PATIENT_CLUSTER);
  await control(node!, 'set_policy', 'all', '.*', JSON.stringify(policy));
  environment = {
    WARREN_TEST_TARGET: `127.0.0.1:${node!.ports.amqp}`,
    WARREN_TEST_ADMIN: `127.0.0.1:${node!.ports.admin}`,
    WARREN_TEST_COOKIE_FILE: node!.cookieFile,
  };
});
after(() => stop());

runSuite('a cluster', () => environment);
