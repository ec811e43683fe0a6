/**
 * Goal: a node of this release and one of the previous release link, whichever of them knows the address of the other.
 * Large bodies then cross that link in both directions.
 * Method: `join_cluster` on real processes. The node that is joined has a data directory of the previous release.
 */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { connect } from 'amqplib';
import { publish, take } from '../clustered/support/local-cluster.ts';
import { freePort } from '../support/broker/ports.ts';
import { temporaryFolder } from '../support/temporary-folder.ts';
import { HOLD, UpgradedNode } from './node.ts';
import { oldRelease, PREVIOUS_RELEASE } from './old-release.ts';

/** Each node leads a queue, to which the other one publishes, and from which it consumes. */
async function exchangeBodies(nodes: readonly UpgradedNode[]): Promise<void> {
  const models = await Promise.all(nodes.map(({ place }) => connect(`amqp://127.0.0.1:${place.amqp}`)));
  const channels = await Promise.all(models.map((model) => model.createConfirmChannel()));
  for (const [i, channel] of channels.entries()) {
    const bodies = [100_000, 262_144, 3_000_000].map((bytes) => randomBytes(bytes / 2).toString('hex'));
    await channels[1 - i]!.assertQueue(`q${i}`, { arguments: { 'x-queue-type': 'quorum' } });
    await publish(channel, `q${i}`, bodies);
    const taken = await take(channel, `q${i}`, bodies.length);
    assert.ok(taken.map(([text]) => text).join() === bodies.join(), 'a body has changed');
  }
  await Promise.all(models.map((model) => model.close()));
}

for (const isJoinerOld of [true, false]) {
  const who = isJoinerOld ? 'the previous release joins this one' : 'this release joins the previous one';
  test(who, async (context) => {
    const old = oldRelease(PREVIOUS_RELEASE);
    const folder = temporaryFolder('links');
    writeFileSync(join(folder, 'cookie'), 'the cookie of both\n', { mode: 0o600 });
    const nodeOf = async (name: string): Promise<UpgradedNode> => {
      const node = new UpgradedNode({ name, amqp: await freePort(), peer: await freePort() }, [], folder);
      context.after(() => node.stop());
      return node;
    };
    const [member, joiner] = [await nodeOf('member@localhost'), await nodeOf('joiner@localhost')];
    await Promise.all([member.start(old, HOLD), joiner.start(isJoinerOld ? old : null, HOLD)]);
    if (isJoinerOld) {
      await member.stop();
      await member.start(null, HOLD);
    }
    await joiner.control('stop_app');
    await joiner.control('join_cluster', `member@localhost:${member.place.peer}`);
    await joiner.control('start_app');
    await joiner.control('add_vhost', 'shared');
    assert.match(await member.control('list_vhosts'), /^shared$/m);
    await exchangeBodies([member, joiner]);
  });
}
