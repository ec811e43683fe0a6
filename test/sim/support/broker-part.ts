/**
 * The broker of a simulated node with its replicas. It has the same classes in the same order as in
 * `node/wiring/node.ts` and `node/wiring/cluster-node.ts`. Only clock, disk, network and random numbers belong to the
 * simulated world.
 */

import type { MetadataClient } from '../../../cluster/metadata-client.ts';
import { MetadataPolicySource } from '../../../cluster/policy-source.ts';
import type { LeadershipListener } from '../../../cluster/replicas/copies/leaderships.ts';
import { QueuePlacement } from '../../../cluster/replicas/placement/queue-placement.ts';
import { REPLICATION_TICK_MS, ReplicationDriver } from '../../../cluster/replicas/replication-driver.ts';
import type { Limits } from '../../../node/broker/base/limits.ts';
import { Broker } from '../../../node/broker/broker.ts';
import { ExchangeTypes } from '../../../node/broker/exchange/registry.ts';
import { RemotePeers } from '../../../node/broker/peers/remote-peers.ts';
import { createQueue } from '../../../node/broker/queue/registry.ts';
import { StallWatch } from '../../../storage/database/stall-watch.ts';
import { SegmentStore, STORE_TICK_MS } from '../../../storage/segments/segment-store.ts';
import type { SimDisk } from '../../cluster/sim-raft-store.ts';
import { LIMITS } from '../../support/limits.ts';
import { SimFiles } from '../../support/storage/sim-files.ts';
import { type MetadataPart, NODE_TIMEOUT_MS } from './metadata-part.ts';
import { openSimStores, type SimMedium, type SimStores } from './sim-broker-stores.ts';
import type { NodePart, Process } from './sim-node.ts';

const DISK_STALL_MAX_MS = 700;

/** The files of streams that the last process has left on each disk. */
const leftFiles = new WeakMap<SimDisk, SimFiles>();

export interface BrokerPartOptions {
  readonly replicaLagMaxMs: number;
  /** Small values make followers use diff syncs. */
  readonly tailBytesMax: number;
  /** Small values make queues read from disk. */
  readonly windowBytesMax: number;
  /** Queues use the database format of production, which is slower to simulate. */
  readonly isLevel: boolean;
  /** That database stores equal pieces of bodies once. */
  readonly sharesPieces?: boolean;
  /** Replaces limits of the broker, also those that follow from `windowBytesMax`. */
  readonly limits?: Partial<Limits>;
  /** Gives that database a disk with a capacity. Absent: a disk is full only after `SimStores.setFull`. */
  readonly mediumOf?: (process: Process) => Promise<SimMedium>;
}

export interface BrokerPartEvents {
  /** Called when the broker starts to accept clients. */
  onServing(part: BrokerPart): void;
  /** Called when the broker's clients have lost their connections. */
  onBrokerGone(part: BrokerPart): void;
  onQueueLed(part: BrokerPart, queueId: number, epoch: number): void;
  onQueueDeposed(part: BrokerPart, queueId: number): void;
  onText(part: BrokerPart, text: string): void;
  /** Called for each new promise, so that the world can run its callbacks between two events. */
  onPromise(part: BrokerPart, promise: Promise<unknown>): void;
  fail(error: unknown): void;
}

export class BrokerPart implements NodePart {
  readonly process: Process;
  readonly metadata: MetadataPart;
  readonly driver: ReplicationDriver;
  /** Null before the node serves clients and after its process has ended. */
  broker: Broker | null = null;
  stores: SimStores | null = null;
  readonly streamFiles: SimFiles;
  private readonly streams: SegmentStore;
  readonly remote: RemotePeers;
  private readonly policies: MetadataPolicySource;
  private readonly placement: QueuePlacement;
  private readonly options: BrokerPartOptions;
  private readonly events: BrokerPartEvents;
  private isEnded = false;
  private alarms = 0;

  constructor(metadata: MetadataPart, options: BrokerPartOptions, events: BrokerPartEvents) {
    const { process, member } = metadata;
    this.process = process;
    this.metadata = metadata;
    this.options = options;
    this.events = events;
    const { machine, nodeId, incarnation, network, turn, clock } = process;
    const onText = (text: string): void => events.onText(this, text);
    this.policies = new MetadataPolicySource(member.metadata.view, onText);
    member.metadata.subscribe(this.policies);
    this.placement = new QueuePlacement(member.metadata.view, this.policies);
    member.metadata.subscribe(this.placement);
    const { diskSchedule } = process;
    this.streamFiles = leftFiles.get(process.disk)?.afterCrash(diskSchedule, null) ?? new SimFiles(diskSchedule);
    const fail = (cause: unknown): void => events.fail(cause);
    const faults = { acceptDamage: false, onLoss: fail, onDamage: onText, onNoSpace: () => {}, onFatal: fail };
    this.streams = new SegmentStore(this.streamFiles, turn, faults);
    this.driver = new ReplicationDriver({
      node: { nodeId, name: machine.name, kind: machine.kind, incarnation, version: '1' },
      metadata: member.metadata,
      network,
      streams: this.streams,
      store: {
        open: (queueId, listener) => this.stores!.replicas.open(queueId, listener),
        carry: (queueId, items, done) => this.stores!.replicas.carry(queueId, items, done),
        adopt: (queueId, done) => this.stores!.replicas.adopt(queueId, done),
        keepOnly: (queueIds) => this.stores!.replicas.keepOnly(queueIds),
      },
      turn,
      clock,
      after: (ms, run) => machine.after(ms, run),
      liveness: member.liveness,
      health: member.health,
      pace: member.pace,
      policies: this.policies,
      placement: this.placement,
      replicaLagMaxMs: options.replicaLagMaxMs,
      tailBytesMax: options.tailBytesMax,
      isSpreadingLeaders: true,
      events: { info: onText, warn: onText },
    });
    this.remote = new RemotePeers(network, turn);
  }

  begin(): void {
    this.tickStreams();
    const opening = openSimStores(this.process, this.options, {
      onFatal: (error) => this.events.fail(error),
      onCut: () => this.events.onText(this, 'log cut'),
    });
    if (opening instanceof Promise)
      this.events.onPromise(
        this,
        opening.then((stores) => this.onStores(stores)),
      );
    else this.onStores(opening);
  }

  private tickStreams(): void {
    this.streams.tick();
    this.process.machine.post(STORE_TICK_MS, () => this.tickStreams());
  }

  private onStores(stores: SimStores): void {
    this.stores = stores;
    if (this.isEnded) stores.crash(false, false);
    else if (this.metadata.isServing) this.serve();
  }

  /** Called when this incarnation of the node is registered in the metadata. */
  onRegistered(): void {
    if (this.stores !== null) this.serve();
  }

  private serve(): void {
    const { process, metadata, remote, driver, options, events } = this;
    const { turn, clock, time, nodeId, incarnation, machine } = process;
    const broker = new Broker({
      exchangeTypes: new ExchangeTypes(),
      clock: time.sharedClock,
      messageTime: time,
      nodeTimeoutMs: NODE_TIMEOUT_MS,
      isLeaseCurrent: () => metadata.member.liveness.isLeaseCurrent(clock.monotonicMs()),
      minority: () => metadata.member.minority(),
      turn,
      store: this.stores!.messages,
      streams: this.streams,
      metadata: this.seenMetadata(metadata.member.metadata),
      policies: this.policies,
      placement: this.placement,
      createQueue,
      nodeId,
      nodeName: machine.name,
      incarnation,
      remote,
      limits: {
        ...LIMITS,
        windowBytesMax: options.windowBytesMax,
        // Small windows also share a budget that one backlog exhausts.
        ...(options.windowBytesMax <= 30_000 && { windowsBytesMax: options.windowBytesMax }),
        unwrittenBytesMax: 4 * options.windowBytesMax,
        ...options.limits,
      },
      random: (bytes) => Buffer.from(Array.from({ length: bytes }, () => Math.floor(process.random() * 256))),
      wake: (atMs) => this.wakeAt(atMs),
      onNote: (text) => events.onText(this, text),
    });
    for (const _ of broker.load());
    this.broker = broker;
    driver.begin(this.seenLeaderships(broker.leaderships!));
    const disk = new StallWatch([this.stores!.progress, ...this.streams.slots]);
    metadata.member.pace.every(REPLICATION_TICK_MS, () => {
      const nowMs = clock.monotonicMs();
      const isDiskStalled = disk.look(nowMs) > DISK_STALL_MAX_MS;
      const alarms = { memory: broker.alarms.isRaised('memory'), disk: broker.alarms.isRaised('disk') };
      // Simulated work takes no processor time.
      const symptoms = {
        alarms,
        diskRoom: broker.alarms.diskRoom,
        isDiskStalled,
        disk,
        sentBytes: process.network.sentBytes,
        transitMs: 0,
        processorMs: 0,
        millicores: 1000,
      };
      metadata.member.health.examine(symptoms, nowMs, metadata.member.pace.plannedMs);
      driver.tick();
      broker.checkMajority();
    });
    this.advance();
    events.onServing(this);
  }

  /** Wraps the metadata client so that each promise that it returns is reported to the world. */
  private seenMetadata(metadata: MetadataClient): MetadataClient {
    return {
      view: metadata.view,
      get appliedIndex() {
        return metadata.appliedIndex;
      },
      subscribe: (listener) => metadata.subscribe(listener),
      propose: (command) => {
        const promise = metadata.propose(command);
        this.events.onPromise(this, promise);
        return promise;
      },
      catchUp: () => {
        const promise = metadata.catchUp();
        if (promise !== null) this.events.onPromise(this, promise);
        return promise;
      },
    };
  }

  private seenLeaderships(listener: LeadershipListener): LeadershipListener {
    return {
      onLeading: (queueId, leader) => {
        this.events.onQueueLed(this, queueId, leader.epoch);
        return listener.onLeading(queueId, leader);
      },
      limitsBytes: (queueId) => listener.limitsBytes?.(queueId) === true,
      release: (queueId, done, carry) => listener.release(queueId, done, carry),
      onFollowing: (queueId, followed) => listener.onFollowing?.(queueId, followed),
      onDeposed: (queueId) => {
        this.events.onQueueDeposed(this, queueId);
        listener.onDeposed(queueId);
      },
    };
  }

  // Does the same as BrokerClock, with the time of the world.

  private alarmAtMs = Number.POSITIVE_INFINITY;

  private wakeAt(atMs: number): void {
    if (this.broker === null || atMs >= this.alarmAtMs) return;
    this.alarmAtMs = atMs;
    const alarm = ++this.alarms;
    if (atMs === Number.POSITIVE_INFINITY) return;
    this.process.machine.after(Math.max(1, atMs - this.process.clock.monotonicMs()), () => {
      if (alarm === this.alarms) this.advance();
    });
  }

  private advance(): void {
    if (this.broker === null) return;
    const { clock } = this.process;
    this.alarmAtMs = Number.POSITIVE_INFINITY;
    this.wakeAt(this.broker.advance(clock.monotonicMs()));
  }

  kill(isPowerLost: boolean): void {
    this.isEnded = true;
    this.broker = null;
    this.stores?.crash(isPowerLost, this.process.random() < 0.5);
    const { disk, random } = this.process;
    leftFiles.set(
      disk,
      this.streamFiles.afterCrash(() => {}, isPowerLost ? random : null),
    );
    this.events.onBrokerGone(this);
  }
}
