/**
 * A new leader collects claims for unsettled messages before it opens the queue. If a node leaves or repeats its claims
 * meanwhile, no message may stay assigned to a holder that cannot settle it.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { ReplicatedQueueLog } from '../../../cluster/replicas/queue-log/replicated-queue-log.ts';
import type { LeaderLog } from '../../../cluster/replication/leader-log.ts';
import type { DeadlineItem } from '../../../node/broker/base/deadlines.ts';
import { Share } from '../../../node/broker/base/shares.ts';
import type { Carrier } from '../../../node/broker/calls/carrier.ts';
import { Leadership } from '../../../node/broker/leadership/leadership.ts';
import type { LocalQueue } from '../../../node/broker/queue/local-queue.ts';
import { FormerRefusals } from '../../../node/broker/queue/settings/can-refuse.ts';
import { NO_WORK_SETTINGS } from '../../../node/broker/queue/settings/work-settings.ts';
import type { LeaderSidePeerContext } from '../../../node/broker/serving/client-node.ts';
import type { LeaderSideHolder } from '../../../node/broker/serving/leader-side-holder.ts';
import { LeaderSidePeer } from '../../../node/broker/serving/leader-side-peer.ts';
import type { PositionSet } from '../../../proto/base/collections/position-set.ts';
import type { QueuedMessage } from '../../../proto/entry/queued-message.ts';
import { type HeldMessage, QueueQuestion } from '../../../proto/peer/queue-frames.ts';
import { onePath } from '../support/one-path.ts';

const held = (...positions: number[]): HeldMessage[] => positions.map((position) => ({ epoch: 1, position }));
const carrier = (): Carrier => onePath({ answers: { onReply: () => {} } });

/** Queue 1, led here since epoch 2; node b has clients. */
class Opening {
  readonly calls: string[] = [];
  readonly led: Leadership;
  readonly peer: LeaderSidePeer;
  onOpen: () => void = () => {};
  /** The pending lookup in the log. */
  private lookUp: { readonly positions: PositionSet; readonly done: (items: readonly QueuedMessage[]) => void } | null =
    null;

  constructor(settings: object = {}) {
    const note =
      (name: string) =>
      (...args: unknown[]): void => {
        this.calls.push([name, ...args.filter((arg) => typeof arg === 'number')].join(' '));
      };
    const queue = {
      id: 1,
      settings: { ...NO_WORK_SETTINGS, ...settings },
      claim: (holder: number, { position }: QueuedMessage) => this.calls.push(`claim ${holder} ${position}`),
      startServing: () => {
        this.calls.push('open');
        this.onOpen();
      },
      settle: note('settle'),
      get: note('get'),
      setFlow: (holder: number, isOpen: boolean) => this.calls.push(`flow ${holder} ${isOpen}`),
      release: note('release'),
    } as unknown as LocalQueue;
    const log = {
      recovered: { lanes: [{}] },
      hurry: note('hurry'),
      claim: (positions: PositionSet, onFound: (item: QueuedMessage) => void, onEnd: () => void) => {
        const done = (items: readonly QueuedMessage[]): void => {
          for (const item of items) onFound(item);
          onEnd();
        };
        this.lookUp = { positions, done };
      },
    } as unknown as ReplicatedQueueLog;
    const deadlines = { set: (item: DeadlineItem, atMs: number) => (item.deadlineAtMs = atMs) };
    const leader = { epoch: 2, inheritance: {} } as unknown as LeaderLog;
    this.led = new Leadership(queue, leader, log, deadlines, new FormerRefusals(), [
      ['b', 'up'],
      ['c', 'up'],
    ]);
    this.led.begin(0);
    let holders = 0;
    const context = {
      leaderships: { find: () => this.led, forgetAsker: () => {} },
      nextHolderId: () => ++holders,
      monotonicMs: () => 0,
      deadlines,
      transit: new Share(null),
    } as unknown as LeaderSidePeerContext;
    this.peer = new LeaderSidePeer(() => context, 'b', 1);
    this.peer.attach(carrier());
    this.led.clientNodes.add(this.peer);
  }

  get holder70(): LeaderSideHolder {
    return (this.peer as unknown as { holders: Map<number, LeaderSideHolder> }).holders.get(70)!;
  }

  /** Records a delivery to holder 70. */
  deliver(position: number): void {
    this.holder70.held.set(position, 2);
  }

  /** Completes the claims of all nodes, which starts the lookup in the log. */
  gathered(): void {
    this.led.onResumed('b');
    this.led.onResumed('c');
  }

  found(): void {
    const { positions, done } = this.lookUp!;
    const items = positions.toRanges().flatMap((position, i) => (i % 2 === 0 ? [{ epoch: 1, position }] : []));
    done(items as QueuedMessage[]);
  }
}

test('a queue with groups or max-unacked waits longer for the claims of a slow node', () => {
  const waitsMs = [{}, { groups: {} }, { maxUnacked: 2 }].map((settings) => new Opening(settings).led.deadlineAtMs);
  assert.deepEqual(waitsMs, [1000, 10_000, 10_000]);
});

test('the claims of a node that leaves before the queue opens are dropped', () => {
  const opening = new Opening();
  opening.peer.onAttach(1, 70, held(5));
  opening.peer.onAttach(1, 71, held(8));
  opening.peer.onRelease(1, 71); // deferred until the queue opens
  opening.peer.end();
  opening.gathered();
  assert.deepEqual(opening.calls, ['release 1', 'release 2', 'open']);
});

test('a consumer that is released while the queue opens is paused before an earlier request can cause deliveries', () => {
  const opening = new Opening();
  opening.peer.onAttach(1, 70, held());
  opening.holder70.isFlowOpen = true;
  opening.holder70.began();
  opening.peer.onGet(9, 1, 71, false);
  assert.deepEqual(opening.calls, []);
  opening.peer.onRelease(1, 70);
  opening.gathered();
  assert.deepEqual(opening.calls.slice(0, 4), ['flow 1 false', 'open', 'get 2 9', 'release 1']);
});

test('many claims are compared in several steps, and a node that leaves meanwhile still loses its messages', () => {
  const opening = new Opening();
  opening.peer.onAttach(1, 70, held(...Array.from({ length: 50_000 }, (_, i) => i)));
  opening.gathered();
  opening.peer.end();
  let stepCount = 1;
  for (const { led } = opening; led.deadlineAtMs < Infinity; stepCount++) {
    const nowMs = led.deadlineAtMs;
    led.deadlineAtMs = Infinity;
    led.advance(nowMs);
  }
  opening.found();
  assert.deepEqual([stepCount, opening.calls], [3, ['release 1', 'claim 1 0', 'open', 'release 1']]);
});

test('the messages of a node that leaves during the lookup are released', () => {
  const opening = new Opening();
  opening.peer.onAttach(1, 70, held(5));
  opening.gathered();
  opening.peer.end();
  opening.found();
  assert.deepEqual(opening.calls, ['release 1', 'claim 1 5', 'open', 'release 1']);
});

test('the latest claim of a client replaces its earlier one', () => {
  const opening = new Opening();
  opening.peer.onAttach(1, 70, held(5, 8));
  opening.peer.detach();
  opening.peer.attach(carrier());
  opening.peer.onAttach(1, 70, held(8)); // message 5 was requeued meanwhile
  opening.gathered();
  opening.found();
  assert.deepEqual(opening.calls, ['claim 1 8', 'open']);
});

test('a claim withdrawn during the lookup is requeued, and a new delivery stays with the client', () => {
  const opening = new Opening();
  opening.peer.onAttach(1, 70, held(5, 8));
  opening.gathered();
  opening.peer.detach();
  opening.peer.attach(carrier());
  opening.peer.onAttach(1, 70, held(8));
  opening.onOpen = () => opening.deliver(9);
  opening.found();
  assert.deepEqual(opening.calls, ['claim 1 5', 'claim 1 8', 'open', 'settle 1 1 5 3']);
});

test('a get that waits for the queue to open is dropped when its link ends', () => {
  const opening = new Opening();
  opening.peer.onGet(1, 1, 70, false);
  opening.peer.detach();
  opening.peer.attach(carrier());
  opening.peer.onGet(2, 1, 71, false);
  opening.gathered();
  assert.deepEqual(opening.calls, ['open', 'get 1 2']);
});

test('a hurry signal reaches the log before the queue is open', () => {
  const opening = new Opening();
  opening.peer.onQuestion(0, 1, QueueQuestion.hurry, 0);
  assert.deepEqual(opening.calls, ['hurry']);
});
