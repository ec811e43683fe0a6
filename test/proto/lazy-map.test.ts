/**
 * LazyMap and LazySet compared with Map and Set, and ring queues before their first push.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { LazyMap, LazySet } from '../../proto/base/collections/lazy-map.ts';
import { RingQueue } from '../../proto/base/collections/ring-queue.ts';

const step = fc.record({
  operation: fc.constantFrom<'set' | 'delete' | 'clear'>('set', 'set', 'set', 'delete', 'delete', 'clear'),
  key: fc.nat({ max: 5 }),
  value: fc.nat({ max: 100 }),
});

test('LazyMap and LazySet behave like Map and Set, also before the first entry and after clear', async () => {
  const property = fc.property(fc.array(step, { maxLength: 30 }), (steps) => {
    const [map, model] = [new LazyMap<number, number>(), new Map<number, number>()];
    const [set, setModel] = [new LazySet<number>(), new Set<number>()];
    for (const { operation, key, value } of steps) {
      if (operation === 'set') {
        map.set(key, value);
        model.set(key, value);
        set.add(key);
        setModel.add(key);
      } else if (operation === 'delete') {
        assert.equal(map.delete(key), model.delete(key));
        assert.equal(set.delete(key), setModel.delete(key));
      } else {
        for (const each of [map, model, set, setModel]) each.clear();
      }
      assert.deepEqual([map.size, map.has(key), map.get(key)], [model.size, model.has(key), model.get(key)]);
      assert.deepEqual([...map.keys()], [...model.keys()]);
      assert.deepEqual([...map.values()], [...model.values()]);
      assert.deepEqual([...map.entries()], [...model.entries()]);
      assert.deepEqual([set.size, set.has(key), [...set.values()]], [setModel.size, setModel.has(key), [...setModel]]);
    }
  });
  await fc.assert(property);
});

test('an iteration that began with one entry sees later changes, as that of a Map does', async () => {
  const keys = fc.array(fc.record({ isAdded: fc.boolean(), key: fc.nat({ max: 5 }) }), { maxLength: 6 });
  const property = fc.property(keys, (changes) => {
    const [map, set, model] = [new LazyMap<number, number>(), new LazySet<number>(), new Set([-1])];
    map.set(-1, 0);
    set.add(-1);
    const iterations = [map.keys(), set.values(), model.values()];
    for (const iteration of iterations) assert.equal(iteration.next().value, -1);
    for (const { isAdded, key } of changes) {
      for (const each of [map, set, model]) if (!isAdded) each.delete(key - 1);
      if (!isAdded) continue;
      map.set(key, 0);
      for (const each of [set, model]) each.add(key);
    }
    const [ofMap, ofSet, expected] = iterations.map((iteration) => [...iteration]);
    assert.deepEqual([ofMap, ofSet], [expected, expected]);
  });
  await fc.assert(property);
});

test('new instances share no entries', () => {
  const [map, otherMap] = [new LazyMap<number, string>(), new LazyMap<number, string>()];
  map.set(1, 'a');
  assert.deepEqual([...otherMap.entries()], []);
  const [ring, otherRing] = [new RingQueue<object>(), new RingQueue<object>()];
  const item = {};
  ring.unshift(item);
  assert.deepEqual([otherRing.length, otherRing.peek(), otherRing.shift(), otherRing.pop()], [0, null, null, null]);
  ring.clear();
  ring.push(item);
  assert.deepEqual([ring.length, ring.peek(), otherRing.peekLast()], [1, item, null]);
  otherRing.insert(0, item);
  assert.deepEqual([ring.shift(), otherRing.pop(), ring.length, otherRing.length], [item, item, 0, 0]);
});
