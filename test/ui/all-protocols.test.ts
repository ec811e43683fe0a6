/**
 * Goal: a confirmed message of any protocol reaches the consumers of all protocols, even if a node dies. Method: the
 * clients of AMQP, MQTT, HTTP, and STOMP in Chromium begin on the node that leads all queues. That node is killed while
 * they publish, and they continue on the others.
 */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { control, LocalCluster, PATIENT_CLUSTER } from '../clustered/support/local-cluster.ts';
import { NEEDS_STOMP } from '../support/stomp/presence.ts';
import { eventually } from '../support/wait-for.ts';
import { amqpApplication, httpApplication, mqttApplication, stompApplication } from './support/protocol-clients.ts';
import { launchChromium } from './support/ui.ts';

const STEP = 40;

test(
  'every protocol receives every message of all protocols while one of three nodes is killed',
  NEEDS_STOMP,
  async (context) => {
    const browser = await launchChromium();
    context.after(() => browser.close());
    const nodes = await new LocalCluster(context).start(...PATIENT_CLUSTER);
    const victim = nodes[0]!;
    await control(victim, 'set_policy', 'replicated', '.*', '{"ha-mode":"all","ha-sync-mode":"automatic"}');
    const clients = Object.entries({
      amqp: await amqpApplication(context, nodes),
      mqtt: await mqttApplication(context, nodes),
      stomp: await stompApplication(await browser.newPage(), nodes),
      http: await httpApplication(context, nodes),
    });

    /** Returns, for each consumer and each publisher, the number of messages that have arrived. */
    const counts = async (): Promise<number[]> => {
      const all = await Promise.all(clients.map(([, client]) => client.received()));
      return all.flatMap((texts) => clients.map(([name]) => texts.filter((text) => text.startsWith(name)).length));
    };
    const progress = async (): Promise<void> => {
      const before = await counts();
      await eventually(
        before.map(() => STEP),
        async () => (await counts()).map((count, i) => Math.min(count - before[i]!, STEP)),
      );
    };

    let isStopped = false;
    const publishing = Promise.all(
      clients.map(([, client]) => client.publish(() => isStopped || context.signal.aborted)),
    );
    await progress();
    process.kill(victim.pid, 'SIGKILL');
    // Wait twice, because the first progress may come from messages that were already in transit.
    await progress();
    await progress();
    isStopped = true;

    const published = await publishing;
    const sent = clients.flatMap(([name], i) =>
      Array.from({ length: published[i]! }, (_, number) => `${name} ${number}`),
    );
    context.diagnostic(`confirmed: ${clients.map(([name], i) => `${published[i]} of ${name}`).join(', ')}`);
    for (const [name, client] of clients) {
      await eventually({ name, missing: [] }, async () => {
        const received = new Set(await client.received());
        return { name, missing: sent.filter((text) => !received.has(text)).slice(0, 20) };
      });
      assert.equal((await client.received()).length, sent.length, name);
    }
  },
);
