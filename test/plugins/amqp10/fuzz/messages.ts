/** Fuzz targets for the messages of AMQP 1.0 publishers, and for those that other protocols send to its consumers. */
import assert from 'node:assert/strict';
import { Refusal } from '../../../../node/broker/base/refusal.ts';
import { annotated } from '../../../../proto/amqp10/annotate.ts';
import { Amqp10Error } from '../../../../proto/amqp10/errors.ts';
import { ValueReader } from '../../../../proto/amqp10/value-reader.ts';
import { encodeValues } from '../../../../proto/amqp10/value-writer.ts';
import { described, descriptorName, typed } from '../../../../proto/amqp10/values.ts';
import { encodeProperties, rewriteProperties } from '../../../../proto/amqp091/properties.ts';
import { REFUSED, refusedOr, type Target, words } from '../../../fuzz/core/target.ts';
import { isFrameError } from '../../../fuzz/targets/methods.ts';
import { AMQP_WORDS, PROPERTIES } from '../../../fuzz/targets/samples.ts';
import {
  annotations,
  annotationsIn,
  bareOf,
  DURABLE,
  data,
  delivered,
  hex,
  join,
  properties,
  published,
  published091,
  readBack,
  SMALL_MESSAGES,
  stored,
  symbolMap,
  text,
} from '../messages/payloads.ts';

export const ANNOTATIONS = annotations({
  'x-cc': typed('list', [text('a')]),
  'x-basic-type': text('t'),
  'x-death': typed('list', [symbolMap({ count: typed('double', 1), time: typed('timestamp', 1n) })]),
  'x-described': typed('described', [described(1, null), null]),
});
export const IDS = properties({
  messageId: typed('uuid', Buffer.alloc(16)),
  userId: Buffer.from('guest'),
  replyTo: '/queues/%20',
  correlationId: typed('binary', hex('ff')),
});
export const SIMPLE = encodeProperties({
  ...{ contentType: 'a/b', contentEncoding: 'e', messageId: 'm', correlationId: 'c', replyTo: 'a b' },
  ...{ timestamp: 5, type: 't', userId: 'guest', appId: 'a', priority: 200 },
  headers: [
    ...(['b', 'B', 's', 'u', 'I', 'i', 'l', 'f', 'd'] as const).map((t) => [t, { t, v: 1 }] as const),
    ['x-a', { t: 'S', v: 'ü' }],
    ['x-b', { t: 't', v: true }],
    ['x', { t: 'x', v: 'a' }],
    ['', { t: 'V' }],
  ],
});
const MODIFICATION = encodeValues(symbolMap({ 'x-added': text('yes') }));
const CLAIMS_SECTIONS = encodeProperties({ type: 'amqp-1.0' });

export const amqp10Messages: Target = {
  name: 'amqp10-messages',
  claim: 'a message is refused, or its bare message arrives unchanged however it is split and annotated',
  casesInTests: 10_000,
  corpus: [...SMALL_MESSAGES, join(IDS, data('a'))].flatMap((bare) => [bare, join(DURABLE, ANNOTATIONS, bare)]),
  dictionary: ['00', '40', '45', 'c10100', 'e002ff40', 'a300', '00537145', '005372', '005375a000', '00537840'].map(hex),
  bytesMax: 1500,
  generate: null,
  growth: { factor: 10, constant: 3000 },
  check: (input) => {
    // As the body of another protocol, the input must give only body sections.
    const claimed = new ValueReader().reset(bareOf(delivered(published091(CLAIMS_SECTIONS, input))));
    for (; claimed.at < claimed.end; claimed.skip())
      assert.match(descriptorName(claimed.descriptor()), /^(data|amqp-)/);
    const message = refusedOr(
      () => published(input),
      (error) => error instanceof Amqp10Error || error instanceof Refusal,
    );
    if (message === null) return REFUSED;
    const payload = delivered(message);
    assert.deepEqual(delivered(published(input, 7), 50), payload);
    const changed = delivered(annotated(message, MODIFICATION));
    assert.deepEqual(annotationsIn(changed)['x-added'], text('yes'));
    assert.deepEqual([bareOf(payload), bareOf(changed)], [bareOf(input), bareOf(input)]);
    return message.headBytes;
  },
};

export const amqp10Mapping: Target = {
  name: 'amqp10-mapping',
  claim: 'every message that AMQP 0-9-1 accepts gives a valid message of AMQP 1.0, and the same one on the fast path',
  casesInTests: 20_000,
  corpus: [...PROPERTIES, SIMPLE, published(join(ANNOTATIONS, IDS, data(''))).properties()],
  dictionary: [...AMQP_WORDS, ...words('x-', '\x04x-ccV', '\x0ax-exchangeV')],
  bytesMax: 1500,
  generate: null,
  growth: { factor: 10, constant: 200 },
  check: (input) => {
    const message = refusedOr(
      () => published091(input, hex('61')),
      (error) => isFrameError(error) || error instanceof Refusal,
    );
    if (message === null) return REFUSED;
    const payload = delivered(message);
    assert.deepEqual(annotationsIn(payload)['x-exchange'], text('x'));
    assert.deepEqual(published(payload).body(), hex('61'));
    // The cluster id is not converted, but this one rules out the fast path.
    const slow = delivered(published091(rewriteProperties(input, 0, input.length, { clusterId: 'ü' }), hex('61')));
    assert.deepEqual(sectionsIn(payload), sectionsIn(slow));
    assert.deepEqual(readBack(stored(message)).body(), hex('61'));
    return payload.length;
  },
};

function sectionsIn(payload: Buffer) {
  const sections = [];
  for (const reader = new ValueReader().reset(payload); reader.at < reader.end;) sections.push(reader.value());
  return sections;
}
