/** What a restore does with users, permissions and limits, in new clusters and in those that are in use. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { clientOf, control, type LocalNode } from '../../clustered/support/local-cluster.ts';
import { ApiClient } from '../../plugins/management/support/api.ts';
import { eventually } from '../../support/wait-for.ts';
import { backup, countOf, fill, numbers, restore, restored, startNode } from './support.ts';

const SHOVEL = JSON.stringify({ 'src-uri': 'amqp://', 'src-queue': 'a', 'dest-uri': 'amqp://', 'dest-queue': 'b' });

async function commands(node: LocalNode, ...lines: string[]): Promise<string[]> {
  const output: string[] = [];
  for (const line of lines) output.push(...(await control(node, ...line.split(' '))).split('\n'));
  return output.sort();
}

const accessOf = (node: LocalNode) =>
  commands(
    node,
    'list_users',
    'list_permissions',
    'list_topic_permissions',
    'list_vhost_limits',
    'list_operator_policies',
  );

test('a restore never widens access', async (context) => {
  const [source, fresh] = await Promise.all([startNode(context), startNode(context)]);
  await commands(
    source,
    'add_user former secret',
    'set_user_tags former administrator',
    'set_permissions former .* .* .*',
    'add_user app secret',
    'set_permissions app .* .* .*',
    'set_topic_permissions app amq.topic .* .*',
    'set_operator_policy cap ^capped$ {"max-length":1000}',
    'set_global_parameter mqtt_port_to_vhost_mapping {"1":"/"}',
  );
  const { channel } = await clientOf(context, source);
  await channel.assertQueue('q');
  await fill(channel, 'q', numbers(300), 10_000);
  const file = await backup(source);
  const saved = await accessOf(source);
  const withdraw = (node: LocalNode) =>
    commands(
      node,
      'delete_user former',
      'clear_permissions app',
      'set_topic_permissions app amq.topic ^own ^own',
      'set_vhost_limits {"max-connections":5}',
      'set_operator_policy cap ^capped$ {"max-length":10}',
      'clear_global_parameter mqtt_port_to_vhost_mapping',
      'delete_queue q',
    );

  await context.test('the cluster of the backup is in use, also without queues and with new passwords', async () => {
    await withdraw(source);
    await commands(source, 'change_password app other', 'change_password guest guest');
    const before = await accessOf(source);
    const warnings = await restored(source, file);
    assert.deepEqual(await accessOf(source), before);
    assert.doesNotMatch(await control(source, 'list_global_parameters'), /mqtt_port/);
    for (const text of [
      /--with-access/,
      /user 'former': .*administrator.* in the backup, none here/,
      /permission of 'app' in vhost '\/': .* in the backup, none here/,
      /topic permission of 'app' for 'amq.topic' in vhost '\/': .*"\.\*".* in the backup, .*"\^own".* here/,
      /limits of vhost '\/': \{\} in the backup, \{"max-connections":5\} here/,
      /operator policy 'cap'/,
      /global parameter 'mqtt_port_to_vhost_mapping'/,
    ])
      assert.match(warnings, text);
    assert.doesNotMatch(warnings, /permission of 'guest'/);
  });

  await context.test('--with-access restores it, except for the passwords of existing users', async () => {
    assert.doesNotMatch(await restored(source, file, null, '--with-access'), /in the backup/);
    assert.deepEqual(await accessOf(source), saved);
    await commands(source, 'authenticate_user app other', 'authenticate_user former secret');
    await eventually(true, () => /Restore withAccess=true/.test(source.process.output));
  });

  await context.test('a new cluster gets all users, also if the restore is interrupted', async () => {
    await control(fresh, 'add_user', 'operator', 'secret');
    const interrupted = await restore(fresh, file, async () => {
      await eventually(true, async () => /^q\t/m.test(await control(fresh, 'list_queues')));
      throw Object.assign(new Error('unreadable'), { code: 'EIO' });
    });
    assert.notEqual(interrupted.code, 0);
    assert.doesNotMatch(await restored(fresh, file), /in the backup/);
    await control(fresh, 'delete_user', 'operator');
    assert.deepEqual(await accessOf(fresh), saved);
  });

  await context.test('a restored cluster keeps its rules, also with new passwords', async () => {
    await withdraw(fresh);
    const before = await accessOf(fresh);
    for (const _ of ['shares a password hash', 'shares none']) {
      await restored(fresh, file);
      assert.deepEqual(await accessOf(fresh), before);
      await control(fresh, 'change_password', 'app', 'other');
    }
  });

  await context.test('a link whose author has lost the login is not started again', async () => {
    await commands(source, 'delete_queue q', 'set_user_tags app policymaker');
    const response = await fetch(`http://127.0.0.1:${source.ports.management}/api/parameters/shovel/%2F/link`, {
      method: 'PUT',
      headers: { authorization: `Basic ${btoa('app:other')}`, 'content-type': 'application/json' },
      body: `{"value":${SHOVEL}}`,
    });
    assert.equal(response.status, 201, await response.text());
    const withLink = await backup(source);
    await control(source, 'revoke_login', 'app');
    const leftOut = /shovel 'link' in vhost '\/': .*"app".* in the backup/;
    assert.match(await restored(source, withLink), leftOut);
    await control(source, 'clear_parameter', 'shovel', 'link');
    assert.match(await restored(source, withLink), leftOut);
    assert.doesNotMatch(await control(source, 'list_parameters'), /link/);
  });

  await context.test('a link that was deleted or changed comes back only on request', async () => {
    await control(source, 'set_parameter', 'shovel', 'link', SHOVEL);
    const withLink = await backup(source);
    await control(source, 'set_parameter', 'shovel', 'link', SHOVEL.replace('"b"', '"changed"'));
    assert.match(await restored(source, withLink), /shovel 'link' in vhost '\/': another value in the backup/);
    assert.match(await control(source, 'list_parameters'), /changed/);
    await control(source, 'clear_parameter', 'shovel', 'link');
    assert.match(await restored(source, withLink), /shovel 'link' in vhost '\/': .* in the backup, none here/);
    assert.doesNotMatch(await control(source, 'list_parameters'), /link/);
    await restored(source, withLink, null, '--with-access');
    assert.match(await control(source, 'list_parameters'), /link/);
  });
});

test('a restore brings back no policy that removes newer messages', async (context) => {
  const node = await startNode(context);
  const limit = (name: string, length: number) => `set_policy ${name} ^${name} {"max-length":${length}}`;
  await commands(node, limit('raised', 5), limit('cleared', 5), 'set_policy harmless ^other {"queue-mode":"lazy"}');
  const file = await backup(node);
  await commands(node, limit('raised', 5000), 'clear_policy cleared', 'clear_policy harmless');
  const { channel } = await clientOf(context, node);
  for (const queue of ['raised', 'cleared']) {
    await channel.assertQueue(queue);
    await fill(channel, queue, numbers(100), 10);
  }
  const warnings = await restored(node, file);
  for (const queue of ['raised', 'cleared']) {
    assert.equal((await channel.checkQueue(queue)).messageCount, 100);
    assert.match(warnings, new RegExp(`policy '${queue}' in vhost '/': .*"max-length":5}.* in the backup`));
  }
  assert.match(await control(node, 'list_policies'), /harmless/);
  assert.doesNotMatch(await restored(node, file), /harmless/);
});

test('a restore fails if it leaves a saved queue without its policy', async (context) => {
  const node = await startNode(context);
  const policy = (definition: object) => `set_policy jobs ^jobs ${JSON.stringify(definition)}`;
  const definitionOf = async () => /\{.*\}/.exec(await control(node, 'list_policies'))?.[0];
  const SAVED = { 'max-length': 5, 'queue-mode': 'lazy' };
  const { channel } = await clientOf(context, node);
  await channel.assertQueue('jobs');
  await fill(channel, 'jobs', ['saved']);
  await commands(node, policy(SAVED));
  const file = await backup(node);
  const assertFails = async (...words: string[]) => {
    const { code, errors } = await restore(node, file, null, ...words);
    assert.notEqual(code, 0);
    assert.match(errors, /left out: policy 'jobs' in vhost '\/', .* It applied to queue 'jobs'.*--with-access/s);
  };

  await context.test('a limit that was raised stays', async () => {
    await commands(node, policy({ 'max-length': 5000 }), 'purge_queue jobs');
    for (const words of [['--dry-run'], []]) await assertFails(...words);
    assert.deepEqual([await definitionOf(), await countOf(channel, 'jobs')], ['{"max-length":5000}', 1]);
    await restored(node, file, null, '--queue', 'jobs');
  });

  await context.test('a change that concerns no limit is undone, with a warning', async () => {
    await commands(node, policy({ 'max-length': 5 }));
    assert.match(await restored(node, file), /the saved policy 'jobs' in vhost '\/' replaces .*\{"max-length":5\}/);
    assert.equal(await definitionOf(), JSON.stringify(SAVED));
  });

  await context.test('a missing policy comes back only while no other queue of it has messages', async () => {
    await commands(node, 'clear_policy jobs', 'delete_queue jobs');
    await channel.assertQueue('jobs.new');
    await fill(channel, 'jobs.new', numbers(100));
    for (const words of [['--queue', 'jobs'], []]) await assertFails(...words);
    assert.deepEqual([await definitionOf(), await countOf(channel, 'jobs.new')], [undefined, 100]);
    await commands(node, 'purge_queue jobs.new', 'delete_queue jobs');
    await restored(node, file, null, '--queue', 'jobs');
    assert.equal(await definitionOf(), JSON.stringify(SAVED));
  });
});

test('the permissions of a vhost', async (context) => {
  const [node, other] = await Promise.all([startNode(context), startNode(context)]);
  const users = ['app', 'former'];
  await commands(node, 'add_vhost shop', 'add_vhost external', `set_parameter -p shop shovel link ${SHOVEL}`);
  for (const user of users) await commands(node, `add_user ${user} secret`, `set_permissions -p shop ${user} .* .* .*`);
  await commands(node, 'set_topic_permissions -p shop app amq.topic ^own ^own', 'set_user_tags app policymaker');
  const author = new ApiClient(node.ports.management, 'app', 'secret');
  await author.ok('PUT', '/api/parameters/shovel/shop/authored', `{"value":${SHOVEL}}`);
  const { channel } = await clientOf(context, node);
  await channel.assertQueue('q');
  await fill(channel, 'q', numbers(300), 10_000);
  const file = await backup(node);
  const namesIn = async (target: LocalNode, list: string) =>
    (await control(target, list, '-p', 'shop', '--no-table-headers')).match(/\b(app|former|link|authored)\b/g)?.sort();
  const NONE = /left out: all permissions of vhost 'shop'/;

  await context.test('come back with it, without deleted users and the links of revoked ones', async () => {
    await channel.purgeQueue('q');
    await commands(node, 'delete_vhost shop', 'delete_vhost external', 'delete_user former', 'revoke_login app');
    assert.match(await restored(node, file), /user 'former': .* none here.*shovel 'authored'/s);
    const lists = ['list_permissions', 'list_topic_permissions', 'list_parameters'];
    assert.deepEqual(await Promise.all(lists.map((list) => namesIn(node, list))), [['app'], ['app'], ['link']]);
  });

  await context.test('stay withdrawn, and the restore fails if none is left', async () => {
    await commands(node, 'clear_permissions -p shop app');
    for (const words of [['--dry-run'], []]) {
      const { code, errors } = await restore(node, file, null, ...words);
      assert.deepEqual(
        [code === 0, NONE.test(errors), await namesIn(node, 'list_permissions')],
        [false, true, undefined],
      );
    }
  });

  await context.test('are not replaced by that of the administrator who has created the vhost again', async () => {
    await commands(node, 'delete_vhost shop');
    await new ApiClient(node.ports.management).ok('PUT', '/api/vhosts/shop', {});
    const { code, errors } = await restore(node, file, null);
    assert.notEqual(code, 0);
    assert.match(errors, /vhost 'shop', so it admits only administrators/);
    await restored(node, file, null, '--with-access');
    assert.deepEqual(await namesIn(node, 'list_permissions'), users);
  });

  await context.test(
    'are added by a repetition when their users exist, as links are after an interruption',
    async () => {
      assert.match((await restore(other, file, null, '-p', 'shop')).errors, NONE);
      await commands(other, 'clear_parameter -p shop shovel link');
      const interrupted = await restore(other, file, async () => {
        await eventually(true, async () => /^q\t/m.test(await control(other, 'list_queues')));
        throw Object.assign(new Error('unreadable'), { code: 'EIO' });
      });
      assert.notEqual(interrupted.code, 0);
      await restored(other, file);
      assert.deepEqual(await namesIn(other, 'list_permissions'), users);
      assert.deepEqual(await namesIn(other, 'list_parameters'), ['authored', 'link']);
    },
  );
});

test('another cluster that has queues gets the missing rules, and keeps its own and its messages', async (context) => {
  const [source, target] = await Promise.all([startNode(context), startNode(context)]);
  const rules = (limit: number) => [
    `set_vhost_limits {"max-connections":${limit}}`,
    `set_topic_permissions guest amq.topic ^${limit} ^${limit}`,
    `set_parameter shovel link ${SHOVEL.replace('"b"', `"${limit}"`)}`,
  ];
  await commands(source, ...rules(100), 'add_user app secret', 'set_operator_policy cap ^own$ {"max-length":1}');
  await commands(target, ...rules(5));
  const { channel } = await clientOf(context, target);
  await channel.assertQueue('own');
  await fill(channel, 'own', numbers(3));
  const lists = ['list_vhost_limits', 'list_topic_permissions', 'list_parameters', 'list_operator_policies'];
  const before = await commands(target, ...lists);
  assert.match(await restored(target, await backup(source)), /gets these users: 'app'.*operator policy 'cap'/s);
  assert.deepEqual([await commands(target, ...lists), await countOf(channel, 'own')], [before, 3]);
  await commands(target, 'authenticate_user app secret');
});

test('a cluster that has imported users of the backup keeps its rules', async (context) => {
  const [source, target] = await Promise.all([startNode(context), startNode(context)]);
  await commands(source, 'add_user former secret');
  const definitions = await new ApiClient(source.ports.management).ok('GET', '/api/definitions');
  await new ApiClient(target.ports.management).ok('POST', '/api/definitions', definitions);
  await commands(target, 'delete_user former');
  assert.match(await restored(target, await backup(source)), /user 'former': .* none here/);
});
