/** Refused logins in the log of a node, and a log file on a full disk. */
import assert from 'node:assert/strict';
import { existsSync } from 'node:fs';
import { test } from 'node:test';
import amqp from 'amqplib';
import { connectAsync } from 'mqtt';
import { plainText, silentLog } from '../../node/logging/log.ts';
import type { LogFields } from '../../node/plugin-api/log.ts';
import { startApiNode } from '../plugins/management/support/api.ts';

test('a refused login is logged with user, address and reason, and without the password', async (t) => {
  const lines: string[] = [];
  const log = { ...silentLog, warn: (text: string, fields?: LogFields) => void lines.push(plainText(text, fields)) };
  const { node, api } = await startApiNode(t, { log, mqtt: true });
  await api.ok('PUT', '/api/users/untagged', { password: 's3cret', tags: '' });
  const mqttUrl = `mqtt://guest:s3cret@127.0.0.1:${node.ports.mqtt}`;
  for (const [logIn, expected] of [
    [() => amqp.connect(`amqp://anna:s3cret@127.0.0.1:${node.ports.amqp}`), "'anna': .*does not exist"],
    [() => connectAsync(mqttUrl, { reconnectPeriod: 0 }), "'guest': .*password"],
    [() => api.as('bert', 's3cret').ok('GET', '/api/whoami'), "'bert': .*does not exist"],
    [() => api.as('untagged', 's3cret').ok('GET', '/api/whoami'), "'untagged': .*no management tag"],
  ] as const) {
    await assert.rejects(logIn);
    assert.match(lines.join('\n'), new RegExp(`^127\\.0\\.0\\.1.* login refused for user ${expected}`, 'm'));
  }
  assert.doesNotMatch(lines.join(), /s3cret/);
});

test('a node serves clients while the disk of its log file is full', {
  skip: !existsSync('/dev/full') && 'this system has no /dev/full',
}, async (t) => {
  const errors: string[] = [];
  const log = { ...silentLog, error: (text: string) => void errors.push(text) };
  const { amqpUrl } = await startApiNode(t, { log, config: { 'log.file': '/dev/full' } });
  await (await amqp.connect(amqpUrl)).close();
  assert.match(errors.join('\n'), /^log file \/dev\/full cannot be written: ENOSPC.*$/);
});
