/** The reduction and the layout of the diagrams of the web UI. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type Box, boundedGraph } from '../../../node/plugins/management/ui/diagram/graph.ts';
import { layoutOf } from '../../../node/plugins/management/ui/diagram/layout.ts';

/** The digit of an id is its column. */
const box = (id: string): Box => ({ id, column: Number(id[1]), title: id });

function layout(...pairs: readonly string[]) {
  const edges = pairs.map((pair) => ({ from: pair.slice(0, 2), to: pair.slice(3) }));
  return layoutOf(
    boundedGraph(
      edges.flatMap(({ from, to }) => [box(from), box(to)]),
      edges,
    ),
  );
}

test('a long column keeps its boxes with problems, and one box stands for the rest', () => {
  const many: Box[] = [...Array.from({ length: 2000 }, (_, i) => box(`b1-${i}`)), { ...box('z1'), tone: 'bad' }];
  const { columns, edges } = boundedGraph(
    [box('a0'), ...many],
    many.map(({ id }) => ({ from: 'a0', to: id, label: id })),
  );
  assert.deepEqual(columns[1]!.map(({ title }) => title).slice(4), ['b1-4', 'z1', '1,995 more']);
  assert.deepEqual(edges.map(({ label, count }) => [label, count]).slice(5), [
    [undefined, 1995],
    ['z1', 1],
  ]);
});

test('the reading order is depth first, and has each box once in spite of cycles', () => {
  const { boxes } = layout('a0>q1', 'b0>q1', 'q1>c2', 'q1>d2', 'c2>e3', 'd2>q1', 'e3>e3');
  assert.equal(boxes.map((placed) => placed.box.id).join(), 'a0,b0,q1,c2,e3,d2');
});

test('edges that skip a column or lead back avoid the boxes', () => {
  const { boxes, edges, height } = layout('a0>b1', 'a0>c2', 'c2>a0');
  assert.deepEqual(
    boxes.map(({ y }) => y),
    [60, 90, 60],
  );
  assert.match(edges[1]!.path, / 30H/);
  assert.deepEqual([edges[2]!.y, height], [132, 144]);
});
