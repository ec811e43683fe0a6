/** Which certificates of other servers the backends accept. All backends share these rules. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { after, test } from 'node:test';
import { TestAuthority } from '../support/certificates.ts';
import { classicSettings, openTestAccess } from './support/test-access.ts';
import { TestView } from './support/test-view.ts';

const root = TestAuthority.create();
const middle = root.intermediate('middle');
const { cert, key } = middle.issue('server', { subject: '/CN=server', alternativeNames: 'DNS:a.test,DNS:*.b.test' });
const server = createServer({ cert: `${cert}${middle.cert}`, key, maxVersion: 'TLSv1.2' }, (_request, response) =>
  response.end('allow'),
);
await once(server.listen(0, '127.0.0.1'), 'listening');
after(() => server.close().closeAllConnections());

/** Returns `accepted`, or what the node logs. @param options `ssl_options` of advanced.config, then other settings */
async function outcome(options: string, others = ''): Promise<string> {
  const settings = classicSettings(`[{rabbit, [{auth_backends, [http]}]}, {rabbitmq_auth_backend_http, [
    {user_path, "https://127.0.0.1:${(server.address() as AddressInfo).port}"},
    {ssl_options, [{verify, verify_peer}, {cacertfile, "${root.certFile}"}, ${options}]} ${others}]}].`);
  const { access, notes } = await openTestAccess(new TestView(), settings);
  return (await access.authenticate('anna', 'secret', '::1')).type === 'accepted' ? 'accepted' : notes.join();
}

test('only `sni = disable` and `verify_none` switch off the check of the name', async () => {
  const cases = [
    ['{sni, none}', '', /does not match/],
    ['{hostname_verification, none}', '', /does not match/],
    ['{sni, "a.test"}, {hostname_verification, none}', '', /^accepted/],
    ['{sni, "x.b.test"}', '', /^accepted/],
    ['{sni, "x.b.test"}', ', {ssl_hostname_verification, wildcard}', /^accepted/],
    ['{sni, "x.b.test"}', ', {ssl_hostname_verification, none}', /only by a wildcard/],
    ['{server_name_indication, disable}', '', /^accepted/],
    ['{verify, verify_none}', '', /^accepted/],
  ] as const;
  for (const [options, others, expected] of cases) assert.match(await outcome(options, others), expected, options);
});

test('the depth of the chain and the versions of TLS are obeyed', async () => {
  const cases = [
    ['{depth, 1}', /^accepted/],
    ['{depth, 0}', /1 intermediate certificates, expected at most 0/],
    ["{versions, ['tlsv1.3', 'tlsv1.2']}", /^accepted/],
    ["{versions, ['tlsv1.3']}", /protocol version/],
  ] as const;
  for (const [options, expected] of cases) assert.match(await outcome(`{sni, "a.test"}, ${options}`), expected);
});

test('a required check of revocation lists prevents the start instead of being skipped', async () => {
  await assert.rejects(outcome('{crl_check, peer}'), /auth_http.ssl_options.crl_check = peer: /);
  assert.equal(await outcome('{sni, "a.test"}, {crl_check, best_effort}'), 'accepted');
});
