/** Where operators learn that a policy key or an argument has no effect. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { test } from 'node:test';
import { controlOf } from '../cli/support/real-node.ts';
import { startWithChannel } from '../plugins/management/messages/support.ts';
import { temporaryFolder } from '../support/temporary-folder.ts';
import { findingsOf } from './explain/support.ts';

test('set_policy, its preview, explain and the settings of a queue name the keys without effect', async (context) => {
  const dataDir = temporaryFolder('ineffective');
  const { api, channel, node } = await startWithChannel(context, { dataDir, admin: true });
  const control = controlOf(node.ports.admin, join(dataDir, '.erlang.cookie'));
  await channel.assertQueue('plain', { durable: false });
  await channel.assertQueue('own', { exclusive: true, arguments: { 'x-typo': 1 } });
  const exempt = 'exclusive queues and those of clean sessions end with their connection, and are never mirrored';
  const same = 'all queues use memory and disk in the same way';
  const setPolicy = (...words: string[]) => control(`set_policy ha ^(own|plain)$ ${words.join(' ')}`);
  const definition = '{"ha-mode":"all","queue-mode":"lazy","alternate-exchange":"x"}';

  const preview = (await setPolicy(definition, '--dry-run')).out;
  assert.match(preview, /queue "own": .* ha-mode has no effect: exclusive queues/);
  assert.match(preview, /warning: Some keys have no effect on 2 queues/);

  const sentences = [`queue-mode has no effect: ${same}`, `ha-mode has no effect on 1 queue ('own'): ${exempt}`];
  assert.equal((await setPolicy(definition)).err, sentences.map((text) => `Warning: ${text}\n`).join(''));
  const said = async (subject: string) =>
    (await findingsOf(api, subject)).filter(({ code }) => code === 'no-effect').map(({ sentence }) => sentence);
  assert.deepEqual(
    await said('policy/%2F/ha'),
    sentences.map((text) => `${text}.`),
  );

  const reasons = {
    'ha-mode': exempt,
    'queue-mode': same,
    'alternate-exchange': 'it is for exchanges',
    'x-typo': 'it is not a known argument',
  };
  assert.deepEqual(
    await said('queue/%2F/own'),
    Object.entries(reasons).map(([name, reason]) => `${name} has no effect: ${reason}.`),
  );
  const { effective_settings } = await api.ok('GET', '/api/queues/%2F/own?columns=effective_settings');
  const shown = effective_settings.map((setting: Record<string, string>) => [setting['name'], setting['no_effect']]);
  assert.deepEqual(Object.fromEntries(shown), reasons);

  assert.equal((await setPolicy('{"max-length":1}')).err, '');
});
