/** Long revocation lists. test/network/tls checks what the lists mean. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Tag } from '../../proto/x509/der.ts';
import { ENTRIES_PER_STEP, readRevocationList } from '../../proto/x509/revocation-list.ts';

function der(tag: number, ...parts: readonly Buffer[]): Buffer {
  const content = Buffer.concat(parts);
  return Buffer.concat([Buffer.of(tag, 0x82, content.length >> 8, content.length & 255), content]);
}

test('a long list is read in steps, and no serial number is lost between them', () => {
  const serials = Array.from({ length: 4 * ENTRIES_PER_STEP + 1 }, (_, i) => (0x1000 + i).toString(16));
  const time = der(Tag.utcTime, Buffer.from('200101000000Z'));
  const algorithm = der(Tag.sequence, der(Tag.objectId, Buffer.of(0x2b, 0x65, 0x70)));
  const entries = serials.map((serial) => der(Tag.sequence, der(Tag.integer, Buffer.from(serial, 'hex')), time));
  const signed = der(Tag.sequence, algorithm, der(Tag.sequence), time, der(Tag.sequence, ...entries));
  const steps = readRevocationList(der(Tag.sequence, signed, algorithm, der(Tag.bits, Buffer.of(0))));
  for (let count = 0; count < 4; count++) assert.equal(steps.next().done, false);
  assert.deepEqual([...(steps.next().value?.serials ?? [])], serials);
});
