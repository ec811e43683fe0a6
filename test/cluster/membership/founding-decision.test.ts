/**
 * Tests which node founds a cluster: a table of the answers that a node with an empty disk receives, and its decision.
 * The simulator (test/sim) runs the whole protocol.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  decideFounding,
  FOUNDED,
  type FoundingDecision,
  type FoundingView,
  type PeerAnswer,
} from '../../../cluster/membership/founding-decision.ts';

const NAMES = ['a@h', 'b@h', 'c@h'];

function answer(name: string, changes: Partial<PeerAnswer> = {}): PeerAnswer {
  const nodeId = `disk of ${name}`;
  const none = { clusterId: '', candidacy: 0, grantedTo: '', grantedCandidacy: 0 };
  return { nodeId, name, kind: 'disc', names: NAMES, ...none, ...changes };
}

function view(name: string, answers: readonly PeerAnswer[], changes: Partial<FoundingView> = {}): FoundingView {
  const own = { nodeId: `disk of ${name}`, name, kind: 'disc' as const, names: NAMES, namesMin: 0 };
  return {
    ...own,
    answers,
    informant: null,
    obstacle: null,
    promise: null,
    candidacy: 0,
    waitedMs: 0,
    patienceMs: 3000,
    ...changes,
  };
}

const wait = (text: string): FoundingDecision => ({ type: 'wait', text });
const promiseTo = (name: string, candidacy: number, nodeId = `disk of ${name}`) => ({ nodeId, name, candidacy });
const [a, b, c] = NAMES.map((name) => answer(name)) as [PeerAnswer, PeerAnswer, PeerAnswer];
const grantsA = { grantedTo: 'disk of a@h', grantedCandidacy: 7 };
const stands = { promise: promiseTo('a@h', 7), candidacy: 7 };

const CASES: readonly (readonly [what: string, view: FoundingView, decision: FoundingDecision])[] = [
  ['a peer has a cluster', view('a@h', [b, answer('c@h', { clusterId: 'x' })]), { type: 'join', clusterId: 'x' }],
  [
    'two peers have different clusters',
    view('a@h', [answer('b@h', { clusterId: 'y' }), answer('c@h', { clusterId: 'x' })]),
    wait('peers belong to different clusters (x, y)'),
  ],
  [
    'a peer has shown that a cluster exists, although this node has let another one found it',
    view('b@h', [a], { informant: c, promise: promiseTo('a@h', 7), obstacle: 'no list' }),
    { type: 'promise', promise: promiseTo('c@h', FOUNDED) },
  ],
  [
    'this node has once heard of a cluster, and all peers are empty',
    view('a@h', [b, answer('c@h', { nodeId: 'new' })], { promise: promiseTo('c@h', FOUNDED) }),
    wait(
      'c@h has reported that a cluster exists: waiting for one of its members to start; ' +
        'to form a new, empty cluster instead, run stop_app on all nodes, then force_reset on all, then start_app',
    ),
  ],
  [
    'this node has once heard of a cluster, and a peer has one',
    view('a@h', [answer('b@h', { clusterId: 'x' })], { informant: b, promise: promiseTo('c@h', FOUNDED) }),
    { type: 'join', clusterId: 'x' },
  ],
  ['the list of peers is not reliable', view('a@h', [b, c], { obstacle: 'no list' }), wait('no list')],
  [
    'this node was told to join',
    view('a@h', [b, c], { namesMin: Number.POSITIVE_INFINITY }),
    wait('this node was told to join the cluster of b@h, c@h: waiting for it'),
  ],
  [
    'some nodes are not known by name',
    view('a@h', [b, c], { namesMin: 5 }),
    wait('discovery has found 3 of 5 nodes (a@h, b@h, c@h): waiting for the others'),
  ],
  [
    'no peer answers',
    view('a@h', []),
    wait('1 of 3 configured disc nodes answered, 2 are needed: waiting for b@h, c@h'),
  ],
  [
    'a majority has answered, before the time-out',
    view('a@h', [b]),
    wait('waiting up to 3000 ms for c@h to answer; after that, the other nodes found the cluster'),
  ],
  ['a majority has answered, after the time-out', view('a@h', [b], { waitedMs: 3000 }), { type: 'become-candidate' }],
  ['all have answered, and this node has the first name', view('a@h', [b, c]), { type: 'become-candidate' }],
  [
    'all have answered, and a peer has the first name',
    view('b@h', [a, c]),
    wait('waiting for a@h to found the cluster'),
  ],
  [
    'the first node is a candidate',
    view('b@h', [answer('a@h', { candidacy: 7 }), c]),
    { type: 'promise', promise: promiseTo('a@h', 7) },
  ],
  [
    'a peer is a candidate, but this node has promised its vote to an absent one',
    view('c@h', [answer('b@h', { candidacy: 9 })], { waitedMs: 3000, promise: promiseTo('a@h', 7) }),
    wait('waiting for a@h to found the cluster; this node has voted for it'),
  ],
  [
    'the vote was promised to a node that is no longer a candidate',
    view('c@h', [answer('b@h', { candidacy: 9 }), a], { promise: promiseTo('a@h', 7) }),
    { type: 'withdraw' },
  ],
  [
    'the vote was promised to a node that has returned with another disk',
    view('c@h', [b, answer('a@h', { nodeId: 'new', candidacy: 8 })], { promise: promiseTo('a@h', 7) }),
    { type: 'withdraw' },
  ],
  [
    'this node has voted for itself, but does not have the first name',
    view('b@h', [a, c], { promise: promiseTo('b@h', 7), candidacy: 7 }),
    { type: 'withdraw' },
  ],
  [
    'a candidate without votes of peers',
    view('a@h', [b, c], stands),
    wait('waiting for votes to found the cluster: this node has 1 of 2'),
  ],
  ['a candidate with a majority', view('a@h', [answer('b@h', grantsA), c], stands), { type: 'found' }],
  [
    'a promise to an earlier candidacy does not count',
    view('a@h', [answer('b@h', { ...grantsA, grantedCandidacy: 6 }), c], stands),
    wait('waiting for votes to found the cluster: this node has 1 of 2'),
  ],
  ['a node without peers', view('a@h', [], { names: ['a@h'] }), { type: 'become-candidate' }],
  ['a candidate without peers', view('a@h', [], { names: ['a@h'], ...stands }), { type: 'found' }],
  [
    'a peer has another list of nodes',
    view('a@h', [answer('b@h', { names: ['b@h', 'd@h'] })]),
    wait('b@h is configured with other peers (b@h, d@h) than this node (a@h, b@h, c@h)'),
  ],
  [
    'a ram node',
    view('a@h', [b, c], { kind: 'ram' }),
    wait('a ram node cannot found a cluster: waiting for one of b@h, c@h'),
  ],
  [
    'a peer that turns out to be a ram node has no vote',
    view('a@h', [b, answer('c@h', { kind: 'ram' })]),
    { type: 'become-candidate' },
  ],
];

test('which node founds a cluster', async (t) => {
  for (const [what, given, decision] of CASES) {
    await t.test(what, () => assert.deepEqual(decideFounding(given), decision));
  }
});
