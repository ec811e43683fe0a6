/** Revoking a login and reading the counters of login attempts, on three real nodes of which one is down. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { connect } from 'amqplib';
import { ApiClient } from '../plugins/management/support/api.ts';
import { eventually } from '../support/wait-for.ts';
import { control, LocalCluster } from './support/local-cluster.ts';

test('revoking a login closes its connections on other nodes and prevents new ones, while one node is down', async (t) => {
  const [first, second, third] = await new LocalCluster(t).start();
  assert.ok(first !== undefined && second !== undefined && third !== undefined);
  const api = new ApiClient(second.ports.management);
  await api.ok('PUT', '/api/users/anna', { password: 'secret', tags: '' });
  await api.ok('PUT', '/api/permissions/%2F/anna', { configure: '', write: '', read: '' });
  const url = `amqp://anna:secret@127.0.0.1:${second.ports.amqp}`;
  const connection = (await connect(url)).on('error', () => {});
  const closed = new Promise((resolve) => connection.on('close', resolve));
  process.kill(third.pid, 'SIGKILL');

  await eventually(third.nodeName, async () => {
    const output = await control(first, 'revoke_login', 'anna').catch(String);
    return /Closed connections: \d\nNode (\S+) did not answer[^\n]*\n$/.exec(output)?.[1] ?? output;
  });
  assert.match(String(await closed), /320.*the login of user 'anna' was revoked/);
  await control(second, 'enable_auth_attempt_source_tracking');
  await assert.rejects(connect(url), /403/);

  const attemptsOf = (node: string) =>
    new ApiClient(first.ports.management).request('GET', `/api/auth/attempts/${node}/source`);
  await eventually('anna', async () => (await attemptsOf(second.nodeName)).json[0]?.username);
  assert.equal((await attemptsOf(third.nodeName)).status, 503);
  assert.match(await control(second, 'list_node_auth_attempt_stats', '--by-source'), /anna\tamqp091\t1\t1\t0/);
});
