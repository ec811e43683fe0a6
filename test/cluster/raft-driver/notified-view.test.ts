/** Tests the counts of the view while the changes of a long entry become visible one by one. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { apply } from '../../../cluster/metadata/apply.ts';
import { MetadataState } from '../../../cluster/metadata/state.ts';
import { NotifiedView } from '../../../cluster/raft-driver/notified-view.ts';
import { declareQueue, deleteQueue, putVhost } from '../builders.ts';

for (const firstAsked of [0, 2]) {
  test(`the numbers of queues are those of the visible rows, if a reader first asks after ${firstAsked} changes`, () => {
    const state = new MetadataState();
    apply(state, { type: 'batch', commands: [putVhost(), putVhost({ name: 'v' }), declareQueue({ name: 'a' })] }, 1);
    const view = new NotifiedView(state);
    const commands = [declareQueue({ vhost: 'v' }), deleteQueue('a'), declareQueue({ name: 'b' }), deleteQueue('b')];
    const { changes } = apply(state, { type: 'batch', commands }, 2);
    for (const change of changes) view.hide(change);
    const counts: number[][] = [];
    for (let shown = 0; shown <= changes.length; shown++) {
      if (shown > 0) view.show(changes[shown - 1]!);
      if (shown >= firstAsked) counts.push([view.queueCount('/'), view.queueCount('v'), view.size('queues')]);
    }
    assert.deepEqual(counts.map(String), ['1,0,1', '1,1,2', '0,1,1', '1,1,2', '0,1,1'].slice(firstAsked));
  });
}
