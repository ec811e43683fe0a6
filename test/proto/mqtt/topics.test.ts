/** The syntax of topic filters, and matching. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { filterProblem, matchesFilter, splitSharedFilter, topicProblem } from '../../../proto/mqtt/topics.ts';

test('wildcards are whole levels, # is last, and a shared subscription has a name and a filter', () => {
  const valid = ['#', '+', '/', '+/+', '/#', 'a//+/#', ' ', '$share', '$share/g/#', '$share/g//'];
  const invalid = ['', 'a#', '#a', '#/', '#\n', 'a+', '+a', '++', '+#', 'a/#/b'];
  const invalidShared = ['$share/', '$share/g', '$share/g/', '$share//a', '$share/+/a', '$share/g/a#'];
  assert.deepEqual(
    [...valid, ...invalid, ...invalidShared].filter((filter) => filterProblem(filter) === null),
    valid,
  );
  assert.deepEqual(splitSharedFilter('$share/g/a/#'), { shareName: 'g', filter: 'a/#' });
});

test('an error repeats only the beginning of a long topic', () => {
  assert.match(topicProblem('#'.repeat(65_535)) ?? '', /^the topic "#{80}\.\.\." must/);
});

const TOPICS = ['a', 'A', 'ab', 'a/', 'a/b', 'a/$', 'a/b/c', 'a//c', '/', '/a', '$s', '$s/b'];
const matches = {
  a: 'a',
  'a/': 'a/',
  '#': 'a A ab a/ a/b a/$ a/b/c a//c / /a',
  '+': 'a A ab',
  '+/+': 'a/ a/b a/$ / /a',
  '/+': '/ /a',
  'a/#': 'a a/ a/b a/$ a/b/c a//c',
  'a/+/#': 'a/ a/b a/$ a/b/c a//c',
  'a/+/c': 'a/b/c a//c',
  '$s/#': '$s $s/b',
};
for (const [filter, expected] of Object.entries(matches)) {
  test(`${filter} matches only ${expected}`, () => {
    assert.equal(TOPICS.filter((topic) => matchesFilter(filter, topic)).join(' '), expected);
  });
}
