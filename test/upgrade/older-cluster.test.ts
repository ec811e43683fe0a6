/** A node cannot join a running cluster that is older than the previous release. It says what to do, and both remedies work. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { withChannel } from '../chaos/clients.ts';
import { bodies, publish, take } from '../clustered/support/local-cluster.ts';
import { sampleOf } from '../support/case-count.ts';
import { eventually } from '../support/wait-for.ts';
import { featuresDisabled, HOLD, startOldCluster } from './node.ts';
import { OLDEST_LINKED_RELEASE, oldRelease, type Release } from './old-release.ts';

for (const [release, remedy] of sampleOf<readonly [Release, string]>([
  ['level8', 'stops all nodes'],
  ['level19', 'passes through the previous release'],
])) {
  test(`a cluster of ${release} refuses a node of this release, and then ${remedy}`, async (context) => {
    const nodes = await startOldCluster(context, 3, oldRelease(release));
    const [first, second] = nodes;
    assert.ok(first !== undefined && second !== undefined);
    await eventually('', () => featuresDisabled(first));
    await withChannel(first.url, async (channel) => {
      await channel.assertQueue('jobs', { arguments: { 'x-queue-type': 'quorum' } });
      await publish(channel, 'jobs', bodies(3));
    });

    await first.stop();
    const refused = first.launch();
    const advice = /last ran a release that cannot work with this one: warren2@localhost \(0\.\d+\.0\).*Stop all nodes/;
    await eventually('advised', () => (advice.test(refused.output) ? 'advised' : refused.output));
    await refused.stop();
    await second.control('add_vhost', 'the others go on');

    if (remedy === 'stops all nodes') {
      await Promise.all(nodes.map((node) => node.stop()));
      await Promise.all(nodes.map((node) => node.start(null)));
    } else {
      // The hold of the first round does not stop the second.
      for (const node of nodes) await node.stop().then(() => node.start(oldRelease(OLDEST_LINKED_RELEASE), HOLD));
      for (const node of nodes) await node.stop().then(() => node.start(null));
    }
    await eventually('', () => featuresDisabled(first));
    const taken = await withChannel(first.url, (channel) => take(channel, 'jobs', 3));
    assert.deepEqual(
      taken.map(([text]) => text),
      bodies(3),
    );
  });
}
