/** Compares the order and the types of the fields of composites with rhea's, and tests invalid composites. */
import assert from 'node:assert/strict';
import { createRequire } from 'node:module';
import { test } from 'node:test';
import rhea from 'rhea';
import { type Composite, type CompositeName, composite, fieldsOf } from '../../../proto/amqp10/composites.ts';
import { Descriptor, described, pairsOf, typed } from '../../../proto/amqp10/values.ts';
import { list } from './client-frames.ts';
import { decode, rheaEncode, rheaFrames, rheaTypes } from './oracle.ts';

const RHEA = {
  ...rheaFrames,
  ...rhea.message,
  ...createRequire(import.meta.url)('rhea/lib/terminus.js'),
  error: rheaTypes.wrap_error,
};
const RHEA_NAMES: Readonly<Record<string, string>> = { isReceiver: 'role', mechanisms: 'sasl_server_mechanisms' };
const MAP = pairsOf('symbol', { key: typed('string', 'value') });
const CAPABILITIES = { offeredCapabilities: ['o1', 'o2'], desiredCapabilities: ['d'], properties: MAP };
const TERMINUS = {
  address: 'a',
  durable: 2,
  expiryPolicy: 'never',
  timeout: 9,
  dynamic: true,
  dynamicNodeProperties: MAP,
  capabilities: ['c'],
};
const BYTES = Buffer.from('bytes');

function agreesWithRhea<N extends CompositeName>(name: N, fields: Partial<Composite<N>>): void {
  test(`${name} has the same fields as in rhea`, () => {
    const snakeCase = (text: string): string => text.replace(/[A-Z]/g, '-$&').replaceAll('-', '_').toLowerCase();
    const entries = Object.entries<unknown>(fields).map(([field, content]) => [
      RHEA_NAMES[field] ?? snakeCase(field),
      content === MAP ? { key: 'value' } : typeof content === 'bigint' ? Number(content) : content,
    ]);
    const theirs = decode(rheaEncode(RHEA[snakeCase(name)](Object.fromEntries(entries))));
    assert.deepEqual(composite(name, fields), theirs);
    const present = Object.entries(fieldsOf(name, theirs)).filter(([, content]) => content !== null);
    assert.deepEqual(Object.fromEntries(present), fields);
  });
}

agreesWithRhea('open', {
  containerId: 'c',
  hostname: 'h',
  maxFrameSize: 512,
  channelMax: 7,
  idleTimeOut: 9,
  outgoingLocales: ['en'],
  incomingLocales: ['de'],
  ...CAPABILITIES,
});
agreesWithRhea('begin', {
  remoteChannel: 1,
  nextOutgoingId: 0,
  incomingWindow: 3,
  outgoingWindow: 4,
  handleMax: 5,
  ...CAPABILITIES,
});
agreesWithRhea('attach', {
  name: 'n',
  handle: 3,
  isReceiver: false,
  sndSettleMode: 0,
  rcvSettleMode: 1,
  incompleteUnsettled: true,
  initialDeliveryCount: 4,
  maxMessageSize: 2n ** 40n,
  ...CAPABILITIES,
});
agreesWithRhea('disposition', { isReceiver: false, first: 1, last: 2, settled: true });
agreesWithRhea('detach', { handle: 1, closed: true });
agreesWithRhea('end', {});
agreesWithRhea('close', {});
agreesWithRhea('error', { condition: 'amqp:not-found', description: 'd' });
agreesWithRhea('modified', { deliveryFailed: true, undeliverableHere: false, messageAnnotations: MAP });
agreesWithRhea('source', { ...TERMINUS, distributionMode: 'move', filter: MAP, outcomes: ['o'] });
agreesWithRhea('target', TERMINUS);
agreesWithRhea('sasl-mechanisms', { mechanisms: ['PLAIN', 'ANONYMOUS'] });
agreesWithRhea('sasl-init', { mechanism: 'PLAIN', initialResponse: BYTES, hostname: 'h' });
agreesWithRhea('sasl-challenge', { challenge: BYTES });
agreesWithRhea('sasl-response', { response: BYTES });
agreesWithRhea('sasl-outcome', { code: 1, additionalData: BYTES });

test('a composite may have a symbolic descriptor, one symbol instead of an array, and further fields', () => {
  const fields = typed('list', [typed('symbol', 'PLAIN'), typed('uint', 1)]);
  const value = typed('described', [typed('symbol', 'amqp:sasl-mechanisms:list'), fields]);
  assert.deepEqual(fieldsOf('sasl-mechanisms', value), { mechanisms: ['PLAIN'] });
});

for (const [name, value, condition, message] of [
  ['detach', null, 'decode-error', 'detach has the type null, expected a described list'],
  ['detach', list('end'), 'decode-error', 'got end, expected detach'],
  ['detach', described(0xff, null), 'decode-error', 'got an unknown described type, expected detach'],
  ['detach', described(Descriptor.detach, typed('map', [])), 'decode-error', 'detach has the type map, expected list'],
  ['detach', list('detach'), 'invalid-field', 'detach.handle is mandatory'],
  ['detach', list('detach', true), 'decode-error', 'detach.handle has the type boolean, expected uint'],
  [
    'sasl-mechanisms',
    list('sasl-mechanisms', typed('array', [typed('string', 'PLAIN')])),
    'decode-error',
    'sasl-mechanisms.mechanisms has the type string, expected symbol',
  ],
] as const) {
  test(`an invalid composite is refused: ${message}`, () => {
    assert.throws(() => fieldsOf(name, value), { condition, message });
  });
}
