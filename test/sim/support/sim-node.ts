/**
 * One machine of a simulated world and its current process. The disk outlives the process, the event loop can
 * be paused, and the parts are created again at each start.
 *
 * All actions of a process use `post`. A killed process does nothing more, and a paused one continues later.
 */

import { PAUSES_TICK_MS } from '../../../cluster/time/pauses.ts';
import { RunningTime, TIME_TICK_MS } from '../../../cluster/time/running-time.ts';
import { RelayedLinks } from '../../../cluster/transport/relay/relayed-links.ts';
import type { Clock } from '../../../proto/base/time/clock.ts';
import { TurnQueue } from '../../../proto/base/time/turn-queue.ts';
import type { TimeNote } from '../../../storage/directory/time-notes.ts';
import { SimDisk } from '../../cluster/sim-raft-store.ts';
import type { Random } from '../../fuzz/core/random.ts';
import type { EventList } from './event-list.ts';
import type { SimEndpoint, SimNetwork } from './sim-network.ts';

/** A part of a process: the metadata, or an additional one. */
export interface NodePart {
  /** Called when all parts were created. */
  begin(): void;
  /**
   * Called when the process has ended. The part must not do anything afterwards.
   * @param isPowerLost whether unsynced data is lost
   */
  kill(isPowerLost: boolean): void;
}

/** The environment of a part. */
export interface Process {
  readonly machine: SimNode;
  readonly nodeId: string;
  readonly incarnation: number;
  /** Direct and relayed links. */
  readonly network: RelayedLinks;
  /** Direct links only. */
  readonly endpoint: SimEndpoint;
  readonly turn: TurnQueue;
  readonly clock: Clock;
  readonly time: RunningTime;
  readonly disk: SimDisk;
  readonly timers: { every(intervalMs: number, run: () => void): () => void };
  /** Runs a callback after the delay of the disk. */
  readonly diskSchedule: (run: () => void) => void;
  readonly random: () => number;
}

/** A backup of a disk that contains only metadata. */
export interface DiskCopy {
  readonly disk: SimDisk;
  readonly nodeId: string;
  readonly incarnation: number;
}

/** Creates the parts of a process, in the order in which they start. They are killed in reverse order. */
export type PartFactory = (process: Process) => readonly NodePart[];

/** The time on the wall clocks when a world begins. */
export const WALL_MS = 1_700_000_000_000;

export class SimNode {
  readonly name: string;
  readonly kind: 'disc' | 'ram';
  tags: Readonly<Record<string, string>> = {};
  disk = new SimDisk();
  nodeId: string;
  incarnation = 0;
  /** The calls of `after`. */
  timerCount = 0;
  isRunning = false;
  isPaused = false;
  resumedAtMs = Number.NEGATIVE_INFINITY;
  /** A sync takes a random part of `diskDelayMs`, but at least `diskDelayMinMs`. */
  diskDelayMs = 1;
  diskDelayMinMs = 0;
  /** The time at which the current operation of the disk ends, whatever `diskDelayMs` is now. */
  diskDoneAtMs = 0;
  /** How far the node's wall clock is ahead of the world's time. */
  wallOffsetMs = 0;
  parts: readonly NodePart[] = [];
  network: SimEndpoint | null = null;
  private readonly events: EventList;
  private readonly simNetwork: SimNetwork;
  private readonly random: Random;
  private life = 0;
  private disks = 0;
  private held: (() => void)[] = [];
  private readonly clockOffsetMs: number;

  constructor(name: string, kind: 'disc' | 'ram', events: EventList, network: SimNetwork, random: Random) {
    this.name = name;
    this.kind = kind;
    this.events = events;
    this.simNetwork = network;
    this.random = random;
    this.clockOffsetMs = random.below(1_000_000);
    this.nodeId = this.newDiskId();
  }

  /** Number of the current process. It increases with each start and each end. */
  get currentLife(): number {
    return this.life;
  }

  start(makeParts: PartFactory): void {
    if (this.isRunning) return;
    if (this.kind === 'ram') this.loseDisk();
    this.isRunning = true;
    this.isPaused = false;
    this.life++;
    this.incarnation++;
    this.diskDoneAtMs = 0;
    const { life } = this;
    const schedule = (run: () => void): void => this.post(0.02 + this.random.below(10) / 100, run, life);
    const endpoint = this.simNetwork.open(this);
    this.network = endpoint;
    const clock: Clock = {
      monotonicMs: () => this.events.nowMs + this.clockOffsetMs,
      wallMs: () => WALL_MS + Math.floor(this.events.nowMs) + this.wallOffsetMs,
    };
    const { disk } = this;
    const save = (note: TimeNote): void => {
      disk.timeNote = note;
    };
    const time = new RunningTime(clock, { last: disk.timeNote, save });
    this.every(TIME_TICK_MS, () => time.tick(), life);
    const watchPauses = (): void => {
      time.sharedClock.pauses.tick();
      this.post(PAUSES_TICK_MS, watchPauses, life);
    };
    watchPauses();
    this.parts = makeParts({
      machine: this,
      nodeId: this.nodeId,
      incarnation: this.incarnation,
      network: new RelayedLinks({
        node: { nodeId: this.nodeId, incarnation: this.incarnation },
        direct: endpoint,
        after: (delayMs, run) => this.post(delayMs, run, life),
        events: { onRelayed() {}, onRelayEnded() {}, onFault() {} },
      }),
      endpoint,
      turn: new TurnQueue(schedule),
      clock,
      time,
      disk,
      timers: { every: (intervalMs, run) => this.every(intervalMs, run, life) },
      diskSchedule: (run) => {
        const delayMs = Math.max(this.diskDelayMinMs, (this.diskDelayMs * (1 + this.random.below(100))) / 100);
        this.diskDoneAtMs = Math.max(this.diskDoneAtMs, this.events.nowMs + delayMs);
        this.post(delayMs, run, life);
      },
      random: () => this.random.next() / 2 ** 32,
    });
    for (const part of this.parts) part.begin();
  }

  /** kill -9: written data survives. */
  kill(): void {
    this.end(1);
  }

  /** A power failure: a part of the unsynced data is lost. */
  losePower(): void {
    this.end(this.random.below(100) / 100);
  }

  /** Replaces the disk by an empty one. Call it only while the node does not run. */
  loseDisk(): void {
    this.disk = new SimDisk();
    this.nodeId = this.newDiskId();
    this.incarnation = 0;
  }

  /** Returns a backup of the disk. Call this and `putBack` only while the node is stopped. */
  copyDisk(): DiskCopy {
    return { disk: this.disk.copy(), nodeId: this.nodeId, incarnation: this.incarnation };
  }

  putBack({ disk, nodeId, incarnation }: DiskCopy): void {
    this.disk = disk.copy();
    this.nodeId = nodeId;
    this.incarnation = incarnation;
  }

  pause(): void {
    this.isPaused = this.isRunning;
  }

  resume(): void {
    if (!this.isPaused) return;
    this.isPaused = false;
    this.resumedAtMs = this.events.nowMs;
    const held = this.held;
    this.held = [];
    for (const run of held) this.post(0, run, this.life);
  }

  /** Runs `run` in this process, unless it has ended. A paused process runs it later. */
  post(delayMs: number, run: () => void, life = this.life): void {
    this.events.after(delayMs, () => {
      if (life !== this.life) return;
      if (this.isPaused) this.held.push(run);
      else run();
    });
  }

  /** Like `post`, for a timer that the broker sets. */
  after(delayMs: number, run: () => void): void {
    this.timerCount++;
    this.post(delayMs, run);
  }

  private every(intervalMs: number, run: () => void, life: number): () => void {
    let isOn = true;
    const next = (): void => {
      if (!isOn) return;
      run();
      this.post(intervalMs, next, life);
    };
    this.post(intervalMs * (this.random.below(100) / 100), next, life);
    return () => {
      isOn = false;
    };
  }

  private end(kept: number): void {
    if (!this.isRunning) return;
    this.isRunning = false;
    this.isPaused = false;
    this.life++;
    this.held = [];
    for (const part of [...this.parts].reverse()) part.kill(kept < 1);
    this.parts = [];
    this.disk.losePower(kept);
    if (this.network !== null) this.simNetwork.close(this.network);
    this.network = null;
  }

  private newDiskId(): string {
    const text = `${this.name.replace(/[^a-z0-9]/g, '')}${++this.disks}`;
    return Buffer.from(text.padEnd(16, '.')).toString('hex');
  }
}
