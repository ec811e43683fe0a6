/** How operators learn of an expiring certificate: the API and warrenctl. */
import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { createFakeOperations } from '../../cli/support/fake-operations.ts';
import { run } from '../../cli/support/run-line.ts';
import { ApiClient } from '../../plugins/management/support/api.ts';
import { authority, startTlsNode, tlsFiles } from './support/tls-node.ts';

const expiring = authority.issue('expiring', { subject: '/O=Acme/CN=soon', days: 10 });
const node = await startTlsNode(
  { after },
  {
    'management.tcp.port': '0',
    'management.tcp.ip': '127.0.0.1',
    'management.ssl.port': '0',
    'management.ssl.ip': '127.0.0.1',
    ...tlsFiles('management.ssl', expiring),
  },
);
const api = new ApiClient(node.portOf('http'));

test('the API lists the warning', async () => {
  assert.match((await api.request('GET', '/api/warnings')).text, /expiring.pem \(management.ssl.certfile\) expires on/);
});

test('the health check fails if a certificate expires within the period', async () => {
  for (const [period, status, expected] of [
    ['9/days', 200, /^\{"status":"ok"\}$/],
    ['2/weeks', 503, /\[\{[^}]*"protocol":"https"[^}]*expiring.pem","certfile_expires_on":\["[\d :-]{19}"\]\}\]/],
    ['1/years', 503, /"amqp\/ssl".*"cacertfile_expires_on"/],
    ['a/days', 400, /Invalid expiration value/],
    ['1/zz', 400, /Time unit not recognised/],
  ] as const) {
    const response = await api.request('GET', `/api/health/checks/certificate-expiration/${period}`);
    assert.equal(response.status, status);
    assert.match(response.text, expected);
  }
});

test('warrenctl shows and checks the certificates', async () => {
  const operations = { ...createFakeOperations(), node: node.admin.node };
  for (const [line, expectedCode, expected] of [
    ['certificates', 0, /amqp\/ssl on port.*\(subject CN=soon,O=Acme, issuer CN=test authority\)/s],
    ['check_certificate_expiration', 69, /https on port \d+: .*expiring.pem is valid until/],
    ['check_certificate_expiration --within 9 --unit days', 0, /No certificates are expiring within 9 days/],
    ['check_certificate_expiration --unit hours', 64, /expected days, weeks, months or years/],
    ['cipher_suites', 0, /^ECDHE-RSA-AES256-GCM-SHA384$/m],
    ['tls_versions', 0, /^tlsv1.3$/m],
  ] as const) {
    const { code, out, err } = await run(line.split(' '), { operations });
    assert.match(out + err, expected);
    assert.equal(code, expectedCode, line);
  }
});
