/** Planners see changes after a short delay, which must not let a task outlive its vhost. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Change } from '../../../cluster/metadata/definitions.ts';
import type { NodeParts } from '../../../node/admin/node-parts.ts';
import { Planners } from '../../../node/plugin-host/tasks/planners.ts';

test('the tasks of a deleted vhost end at once, before a new vhost can get its name', () => {
  const running = new Set<string>();
  const planners = new Planners(({ vhost }) => {
    running.add(vhost);
    return () => running.delete(vhost);
  });
  planners.add(
    'plugin',
    () => ['shop', 'other'].map((vhost) => ({ kind: 'shovel', vhost, name: 'link', run() {} })),
    assert.fail,
  );
  planners.start({ metadata: { subscribe() {}, view: { get: () => null, rows: () => [] } } } as unknown as NodeParts);
  planners.flush();
  planners.onChanges([{ table: 'vhosts', before: { name: 'shop' }, after: null } as unknown as Change]);
  assert.deepEqual([...running], ['other']);
  planners.stop();
});
