/** The status, commands and routes of shovels, their permissions, and the ways in which they connect. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { freePort } from '../../support/broker/ports.ts';
import { TestAuthority } from '../../support/certificates.ts';
import { parseClassicConfig } from '../../support/config.ts';
import { type Keys, LOCAL, startShovels } from './support.ts';

test('operating shovels', async (t) => {
  const authority = TestAuthority.create();
  const server = authority.issue('server', { subject: '/CN=server', alternativeNames: 'IP:127.0.0.1,DNS:broker.test' });
  const client = authority.issue('client', { subject: '/CN=guest', password: 'key-secret' });
  const { api, pair, uri, statusOf, until, control, node, logged } = await startShovels(t, {
    'listeners.ssl.default': '127.0.0.1:0',
    'ssl_options.cacertfile': authority.certFile,
    'ssl_options.certfile': server.certFile,
    'ssl_options.keyfile': server.keyFile,
    'ssl_options.verify': 'verify_peer',
    'ssl_options.fail_if_no_peer_cert': false,
    'auth_mechanisms.1': 'PLAIN',
    'auth_mechanisms.2': 'AMQPLAIN',
    'auth_mechanisms.3': 'EXTERNAL',
    ssl_cert_login_from: 'common_name',
  });
  const closed = `amqp://127.0.0.1:${await freePort()}`;
  const secure = `amqps://127.0.0.1:${node.ports.amqps}`;
  const trusting = `${secure}?cacertfile=${authority.certFile}`;
  const identity = `certfile=${client.certFile}&keyfile=${client.keyFile}&auth_mechanism=external`;

  await t.test('a shovel connects, or is listed with the reason and without its password', async () => {
    const cases: readonly (readonly [string | string[], RegExp | null])[] = [
      [`${uri}?auth_mechanism=amqplain`, null],
      [[closed, `${uri}/missing`, uri], null],
      [trusting, null],
      [`${trusting}&server_name_indication=broker.test`, null],
      [`${trusting}&${identity}&password=key-secret`, null],
      [`${secure}?verify=verify_none`, null],
      [closed.replace('//', '//u:secret@'), /^amqp:\/\/127.0.0.1:\d+: .*ECONNREFUSED/],
      [[closed, `${uri}/missing`], /^(?=.*ECONNREFUSED)(?=.*vhost missing not found)/],
      [uri.replace('//', '//guest:secret@'), /ACCESS_REFUSED/],
      [secure, /certificate/],
      [`${trusting}&server_name_indication=other.test`, /does not match/],
      [`${trusting}&${identity}&password=wrong-secret`, /decrypt/],
      [`${trusting}.missing`, /ENOENT/],
      [secure.replace('amqps', 'amqp'), /needs amqps|closed the connection/],
      [uri.replace('amqp', 'amqps'), /^amqps:/],
    ];
    const check = async ([from, reason]: (typeof cases)[number]): Promise<void> => {
      const { name, set, fill, until, remove } = await pair();
      await fill('x'.repeat(200_000));
      await set({ 'src-uri': from, 'dest-uri': reason === null ? from : uri });
      await until(reason === null ? { forwarded: 1, failures: 0 } : { state: 'terminated', reason, forwarded: 0 });
      assert.doesNotMatch(JSON.stringify(await statusOf(name)), /secret/);
      await remove();
    };
    await Promise.all(cases.map(check));
    assert.doesNotMatch(logged.join(), /secret/);
  });

  await t.test('routes and commands show, restart and delete a shovel', async () => {
    const { name, from, to, set, fill, until } = await pair();
    await set({ 'dest-uri': uri.replace('//', '//guest:guest@'), 'reconnect-delay': 0 });
    await fill('a');
    await until({
      ...{ vhost: '/', type: 'dynamic', state: 'running', node: node.name, timestamp: /^\d{4}-\d\d-\d\d [\d:]{8}$/ },
      ...{ src_uri: 'amqp://', src_protocol: 'amqp091', src_queue: from, dest_uri: uri, dest_queue: to },
      ...{ blocked_status: 'running', forwarded: 1, pending: 0, remaining: 'unlimited' },
    });
    const [row] = JSON.parse((await control('shovel_status --formatter json')).out);
    const columns = ['name', 'state', 'source_queue', 'destination', 'forwarded', 'dropped', 'termination_reason'];
    assert.deepEqual(
      columns.map((column) => row[column]),
      [name, 'running', from, uri, 1, 0, ''],
    );
    const path = `/api/shovels/vhost/%2F/${name}`;
    assert.equal((await api.ok('GET', path)).value['dest-uri'], uri.replace('//', '//***@'));

    for (const restart of [() => control(`restart_shovel ${name}`), () => api.ok('DELETE', `${path}/restart`)]) {
      const connections: Keys[] = await api.ok('GET', '/api/connections');
      const own = connections.filter((each) => each.user_provided_name === `Shovel ${name}`);
      assert.equal(own.length, 2);
      await api.ok('DELETE', `/api/connections/${encodeURIComponent(String(own[0]!.name))}`);
      await until({ state: 'terminated', reason: /CONNECTION_FORCED/ });
      await restart();
      await until({ state: 'running', forwarded: 1, last_error: /CONNECTION_FORCED/ });
    }
    assert.equal((await control(`delete_shovel ${name}`)).code, 0);
    assert.deepEqual(await api.ok('GET', '/api/shovels'), []);
    for (const command of ['delete_shovel', 'restart_shovel']) {
      assert.match((await control(`${command} ${name}`)).err, /Shovel with the given name was not found/);
    }
    const invalid = await api.request('PUT', `/api/parameters/shovel/%2F/${name}`, { value: LOCAL });
    assert.deepEqual([invalid.status, /^Validation failed\n\nMust specify/.test(invalid.json.reason)], [400, true]);
  });

  await t.test(
    'an imported shovel with another protocol is named by the dry run, is listed, and can be deleted',
    async () => {
      const value = { ...LOCAL, 'src-protocol': 'amqp10', 'src-address': 'a' };
      const old = { component: 'shovel', vhost: '/', name: 'old', value };
      const valid = { ...old, name: 'valid', value: { ...LOCAL, 'src-queue': 'q', 'dest-queue': 'to' } };
      const parameters = [old, valid, { ...old, component: 'federation-upstream' }];
      const warnings = [
        "shovel 'old' in vhost '/' will not work: src-protocol: shovels do not support 'amqp10', expected amqp091 or local",
        "federation-upstream 'old' in vhost '/' will not work: component federation-upstream not found; enable the plugin rabbitmq_federation",
      ];
      assert.deepEqual((await api.ok('POST', '/api/definitions?dry_run=true', { parameters })).warnings, warnings);
      const { out } = await control('import_definitions --dry-run -', { stdin: JSON.stringify({ parameters }) });
      assert.ok(out.includes(`Warning: ${warnings[0]}\n`), out);
      await api.ok('POST', '/api/definitions', { parameters: [old] });
      await until('old', { state: 'terminated', reason: /'amqp10'/ });
      await api.ok('DELETE', '/api/shovels/vhost/%2F/old');
      assert.equal(await statusOf('old'), undefined);
    },
  );

  await t.test('a shovel of a policymaker has only the permissions of that user', async () => {
    await api.ok('PUT', '/api/vhosts/own');
    await api.ok('PUT', '/api/users/maker', { password: 'p', tags: 'policymaker' });
    await api.ok('PUT', '/api/permissions/own/maker', { configure: '^my', write: '.*', read: '^my' });
    const maker = api.as('maker', 'p');
    const { from, fill, holds } = await pair();
    await fill('private');
    const put = (keys: Keys) => {
      const value = { 'src-uri': 'amqp:///own', 'src-queue': from, 'dest-uri': 'amqp:///own', 'dest-queue': 'my' };
      return maker.request('PUT', '/api/parameters/shovel/own/s', { value: { ...value, ...keys } });
    };
    for (const [text, reason] of [
      ['amqp:///%2F', /user "maker" may not connect to vhost "\/"/],
      ['amqp://guest:guest@/%2F', /may not connect/],
      [trusting, /cacertfile: only an administrator/],
    ] as const) {
      assert.match((await put({ 'src-uri': text })).json.reason, reason);
    }
    for (const [keys, reason] of [
      [{ 'src-uri': 'amqp://' }, /access to vhost '\/' refused for user 'maker'/],
      [{}, /access to queue '.*' in vhost 'own' refused for user 'maker'/],
      [{ 'src-uri': 'amqp://rmq-internal:all@' }, /access to vhost '\/' refused for user 'maker'/],
      [{ 'src-uri': uri }, /Login was refused/],
      [{ 'src-uri': uri.replace('//', '//maker:p@') }, /access to vhost '\/' refused for user 'maker'/],
      [{ 'src-uri': `${uri.replace('//', '//guest:guest@')}?auth_mechanism=amqplain` }, /Login was refused/],
    ] as const) {
      assert.ok((await put(keys)).status < 300);
      await until('s', { state: 'terminated', reason });
    }
    await holds(from, 1);
    // The user may publish to this queue, but has no right to the queue itself.
    await api.ok('PUT', '/api/permissions/own/maker', { configure: '^my', write: '^amq', read: '^my' });
    await api.ok('PUT', '/api/queues/own/inbox', {});
    await put({ 'src-queue': 'my-source', 'dest-queue': 'inbox' });
    await until('s', { state: 'running' });
    assert.equal((await maker.request('DELETE', '/api/shovels/vhost/%2F/s')).status, 404);
    await api.ok('DELETE', '/api/users/maker');
    await until('s', { state: 'terminated', reason: /ACCESS_REFUSED/ });
    await api.ok('DELETE', '/api/vhosts/own');
    assert.equal(await statusOf('s'), undefined);
  });
});

test('a shovel runs with the TLS defaults and the loose values that RabbitMQ accepts', async (t) => {
  const authority = TestAuthority.create();
  const server = authority.issue('server', { subject: '/CN=server', alternativeNames: 'DNS:broker.test' });
  const client = authority.issue('client', { subject: '/CN=guest', password: 'key-secret' });
  const classic = `[{amqp_client, [{ssl_options, [{cacertfile, "${authority.certFile}"}, {verify, verify_peer},
    {certfile, "${client.certFile}"}, {keyfile, "${client.keyFile}"}, {password, "key-secret"},
    {versions, ['tlsv1.3', 'tlsv1.2']}, {server_name_indication, "broker.test"}]}]}].`;
  const { entries, warnings } = parseClassicConfig(classic, 'advanced.config');
  assert.deepEqual(warnings, []);
  const { node, pair } = await startShovels(t, {
    ...Object.fromEntries(entries.map(({ key, text }) => [key, text])),
    'listeners.ssl.default': '127.0.0.1:0',
    'ssl_options.cacertfile': authority.certFile,
    'ssl_options.certfile': server.certFile,
    'ssl_options.keyfile': server.keyFile,
    'ssl_options.verify': 'verify_peer',
    'ssl_options.fail_if_no_peer_cert': true,
  });
  const loose = { 'src-consumer-args': [], 'dest-queue-args': [], 'reconnect-delay': 2.5, 'prefetch-count': 100_000 };
  for (const [query, reason] of [
    ['', null],
    ['?server_name_indication=disable', null],
    ['?server_name_indication=other.test', /does not match/],
    [`?server_name_indication=disable&cacertfile=${TestAuthority.create().certFile}`, /certificate/],
  ] as const) {
    const { set, fill, until } = await pair();
    await fill('a');
    await set({ ...loose, 'src-uri': `amqps://127.0.0.1:${node.ports.amqps}${query}` });
    await until(reason === null ? { forwarded: 1, failures: 0 } : { state: 'terminated', reason });
  }
});
