/**
 * Goal: no password, token, key or credential of a URI appears in any output. Method: a real process gets secrets
 * through every input that accepts them, in valid and invalid requests. All secrets contain the same marker, and the
 * test searches all output for it.
 */
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { type AddressInfo, createServer } from 'node:net';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import amqp from 'amqplib';
import { withoutSecrets } from '../../node/config/process-title.ts';
import { plainLine } from '../../node/logging/log.ts';
import { ApiClient } from '../plugins/management/support/api.ts';
import { WarrenProcess } from '../support/broker/warren-process.ts';
import { repositoryRoot } from '../support/repository-root.ts';
import { temporaryFolder } from '../support/temporary-folder.ts';
import { AuthServer } from './support/auth-server.ts';
import { TestSigner } from './support/tokens.ts';

const MARK = 'pl4nted';
const COOKIE = `${MARK}-cookie-0123456789`;
const PASSWORD = `${MARK}-password`;
const URI = `amqp://anna:${MARK}-uri@broker.invalid`;
const signer = new TestSigner();

/** Returns both outputs of a program in `bin`, whatever its exit code. */
function run(program: string, ...words: readonly string[]): Promise<string> {
  return new Promise((resolve) => {
    execFile(process.execPath, [join(repositoryRoot, 'bin', program), ...words], (_error, out, err) =>
      resolve(out + err),
    );
  });
}

/**
 * Starts a node that uses all four backends. The HTTP server repeats each question in its answer, and the LDAP server
 * hangs up.
 */
async function startWithSecrets(t: TestContext, outputFile: string): Promise<WarrenProcess> {
  const http = await AuthServer.start();
  t.after(() => http.stop());
  http.answer = (question) => question;
  const ldap = createServer((socket) => socket.destroy());
  await once(ldap.listen(0, '127.0.0.1'), 'listening');
  t.after(() => ldap.close());
  const folder = temporaryFolder('secrets');
  const configFile = join(folder, 'rabbitmq.conf');
  writeFileSync(configFile, `auth_http.user_path = ${http.url.replace('//', `//node:${MARK}@`)}/user?key=${MARK}\n`);
  const warren = await WarrenProcess.start({
    dataDir: join(folder, 'data'),
    outputFile,
    words: ['--config', configFile],
    environment: { RABBITMQ_ERLANG_COOKIE: COOKIE },
    settings: {
      ...signer.settings,
      'auth_backends.2': 'internal',
      'auth_backends.3': 'http',
      'auth_backends.4': 'ldap',
      'auth_ldap.servers.1': '127.0.0.1',
      'auth_ldap.port': String((ldap.address() as AddressInfo).port),
      'auth_ldap.other_bind.password': MARK,
      'auth_http.ssl_options.password': MARK,
      'auth_oauth2.inline_signing_keys.shared': `{"kty":"MAC","value":"${MARK}"}`,
      'auth_oauth2.oauth_providers.other.https.password': MARK,
      'auth_http.vhost_path': `${http.url}/vhost?key=${MARK}`,
      'warren.otel.headers': `x-api-key=${MARK}`,
      'ssl_options.password': MARK,
      'management.oauth_enabled': 'true',
      'management.oauth_client_secret': MARK,
      'management.oauth_resource_servers.mq.oauth_client_secret': MARK,
      'management.tcp.port': '0',
      'prometheus.tcp.port': '0',
      'log.console.level': 'debug',
      track_auth_attempt_source: 'true',
      default_pass: PASSWORD,
    },
  });
  t.after(() => warren.kill());
  return warren;
}

test('secrets appear in no log, error, environment, report or process title', async (t) => {
  const logFile = join(temporaryFolder('log'), 'log');
  const warren = await startWithSecrets(t, logFile);
  const { ports } = warren.ready;
  const tokens = [await signer.sign({ scope: 'mq.read:*/*' }), await signer.sign({ exp: 1 })];
  const secrets = [MARK, btoa(`guest:${PASSWORD}`), ...tokens.map((token) => token.split('.')[2]!)];
  /** The output must match `expected`, which proves that the test searches the right text. */
  const check = (output: string, expected: RegExp): void => {
    assert.match(output, expected);
    assert.deepEqual(
      output.split('\n').filter((line) => secrets.some((secret) => line.includes(secret))),
      [],
    );
  };

  const api = new ApiClient(ports.management, 'guest', PASSWORD);
  const logins = [PASSWORD, `${MARK}-wrong`, ...tokens].map((password) => ['guest', password] as const);
  for (const [user, password] of [...logins, [tokens[0]!, 'a token as the name'] as const]) {
    const connecting = amqp.connect(`amqp://127.0.0.1:${ports.amqp}`, {
      credentials: amqp.credentials.plain(user, password),
    });
    check(
      await connecting.then((connection) => connection.close().then(() => 'closed'), String),
      /closed|403|ConnectionClose/,
    );
    check((await api.as(user, password).request('GET', '/api/whoami')).text, /guest|not_authori|unavailable/);
  }

  const requests: readonly (readonly [method: string, path: string, body: unknown, expected: RegExp])[] = [
    ['PUT', '/api/users/anna', { password: MARK, tags: '' }, /^201/],
    ['PUT', '/api/users/anna', { password: [MARK], tags: '' }, /^400/],
    ['PUT', '/api/users/anna', `{"password": ${MARK}}`, /^400/],
    ['PUT', '/api/queues/%2F/q', { arguments: { source: URI } }, /^201/],
    ['PUT', '/api/global-parameters/upstream', { value: { uri: URI } }, /^201/],
    ['GET', '/api/global-parameters', undefined, /broker.invalid/],
    ['POST', '/api/definitions', { users: [{ name: 5, password: MARK }] }, /^400/],
    ['POST', '/api/definitions', `{"users": [{"password": ${MARK}}]}`, /^400/],
    ['GET', `/api/auth/hash_password/${MARK}`, undefined, /^200/],
    ['GET', '/api/auth', undefined, /"oauth_enabled":true,"oauth_resource_id":"mq"/],
    ['GET', `/api/auth/attempts/${warren.ready.nodeName}/source`, undefined, /remote_address/],
    ['GET', '/api/login', undefined, /"id":"mq"/],
    ['POST', '/api/login', { username: 'nobody', password: MARK }, /^503/],
    ['GET', '/api/config/effective', undefined, /default_pass = \*\*\*/],
  ];
  for (const [method, path, body, expected] of requests) {
    const { status, text } = await api.request(method, path, body);
    check(`${status} ${text}`, expected);
  }

  const control = (...words: string[]) =>
    run('warrenctl', '--address', `127.0.0.1:${ports.admin}`, '--erlang-cookie', COOKIE, ...words);
  check(await control('change_password', 'anna', MARK), /Changing password/);
  check(await control('status', 'too many'), /Arguments given/);
  const report = await control('report');
  check(report, /== environment\n.*\ndefault_pass\t\*\*\*\tconfigured\n.*\nheartbeat\t60\tdefault\n/s);
  check(report, /\namqp091\t5\t3\t2\n.*== list_queues --vhost "\/".*broker.invalid.*== list_vhost_limits/s);
  assert.doesNotMatch(report, /^Error/m);

  if (existsSync('/proc/self')) check(readFileSync(`/proc/${warren.pid}/cmdline`, 'utf8'), /default_pass=\*\*\*/);
  await warren.stop();
  check(readFileSync(logFile, 'utf8'), /login refused.*ChangePassword name=anna/s);
});

test('errors in the configuration do not repeat secrets', async () => {
  const settings = [`auth_http.user_path=${URI}`, `default_pas=${MARK}`];
  const output = await run('warren', ...settings.flatMap((setting) => ['--set', setting]));
  assert.match(output, /2 mistakes/);
  assert.ok(!output.includes(MARK), output);
});

test('command lines are shown without secrets', () => {
  const cases = [
    ['-n node add_user anna s3', 'add_user ...'],
    ['--erlang-cookie=s3 --cookie-file f status', '--erlang-cookie=*** --cookie-file f status'],
    ['--set=default_pass=s=3 --set heartbeat=5', '--set=default_pass=*** --set heartbeat=5'],
    ['perf --pass s3 --uri amqp://a:s3@host', 'perf --pass *** --uri amqp://***@host'],
  ] as const;
  for (const [line, shown] of cases) assert.equal(withoutSecrets(line.split(' ')), shown);
});

test('a user name can neither forge a line of the plain log nor control the terminal', () => {
  const line = JSON.stringify({ time: 0, level: 'warn', msg: "user 'a\nforged'", user: '\x1b[2J' });
  assert.equal(plainLine(line, false), "1970-01-01 00:00:00.000 warn  user 'a\n    forged'  user=\\x1b[2J\n");
});
