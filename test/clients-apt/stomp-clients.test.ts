/** The STOMP client of Debian's python3-stomp, with each protocol version. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { startStompNode } from '../support/stomp/node.ts';
import { NEEDS_STOMP } from '../support/stomp/presence.ts';
import { python } from './program.ts';

for (const version of ['10', '11', '12']) {
  test(
    `stomp.py uses transactions, acknowledgements and binary bodies: Connection${version}`,
    NEEDS_STOMP,
    async (t) => {
      const { port } = await startStompNode(t);
      assert.deepEqual(await python(t, 'stomp_check.py', [String(port), version]).finish(), [
        "b'commit' red true",
        ...(version === '10' ? [] : ["b'commit' redelivered true"]),
        "b'\\x00\\xff'",
        'not_found',
      ]);
    },
  );
}
