/** The Prometheus metrics of three real nodes, before and after nodes are killed. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { scrape, scrapeUntil } from '../plugins/prometheus/support/scrape.ts';
import { eventually } from '../support/wait-for.ts';
import { bodies, clientOf, LocalCluster, type LocalNode, publish } from './support/local-cluster.ts';

/** Waits until the sums over these nodes are as expected, whichever node leads the queues. */
function clusterShows(nodes: readonly LocalNode[], expected: Readonly<Record<string, number>>): Promise<void> {
  return eventually(JSON.stringify(expected), async () => {
    const scrapes = await Promise.all(nodes.map((node) => scrape(node)));
    const total = (name: string) => scrapes.reduce((sum, scraped) => sum + (scraped.sum(name) ?? Number.NaN), 0);
    return JSON.stringify(Object.fromEntries(Object.keys(expected).map((name) => [name, total(name)])));
  });
}

test('the nodes count each queue once, and show a dead member and its missing replica', async (context) => {
  const nodes = await new LocalCluster(context).start();
  const [first, second, third] = nodes;
  assert.ok(first && second && third);
  const { channel } = await clientOf(context, first);
  await channel.assertQueue('orders', { arguments: { 'x-queue-type': 'quorum' } });
  await publish(channel, 'orders', bodies(10));
  const always = {
    rabbitmq_queues: 1,
    rabbitmq_queue_messages: 10,
    warren_queue_replicas: 3,
    warren_unavailable_queues: 0,
  };
  await clusterShows(nodes, { ...always, warren_queue_in_sync_replicas: 3, warren_queue_under_replicated: 0 });
  const before = await scrape(second);

  process.kill(first.pid, 'SIGKILL');
  await clusterShows([second, third], {
    ...always,
    warren_queue_in_sync_replicas: 2,
    warren_queue_under_replicated: 1,
    rabbitmq_unreachable_cluster_peers_count: 2,
  });
  (await scrape(second)).assertNoCounterBelow(before);

  // The last node has no majority, and still answers.
  const [leader, last] = (await scrape(second)).sum('rabbitmq_queues') === 1 ? [second, third] : [third, second];
  process.kill(leader.pid, 'SIGKILL');
  const alone = await scrapeUntil(last, { rabbitmq_unreachable_cluster_peers_count: 2 });
  assert.equal(alone.sum('warren_unavailable_queues')! + alone.sum('rabbitmq_queues')!, 1);
});
