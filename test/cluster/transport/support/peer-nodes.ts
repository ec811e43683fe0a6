/**
 * Nodes for the tests of links: the real network on real sockets, with a record of all events, and functions
 * that wait for events.
 */

import { randomBytes } from 'node:crypto';
import type { PeerIdentity } from '../../../../cluster/peer-network.ts';
import type { PeerAddress } from '../../../../cluster/transport/peer/address.ts';
import type { Resolve } from '../../../../cluster/transport/peer/host-lookup.ts';
import type { PeerTls } from '../../../../cluster/transport/peer/tls.ts';
import { PeerLinks, type PeerTimings } from '../../../../cluster/transport/peer-links.ts';
import { systemRepeater } from '../../../../node/base/repeaters.ts';
import { SystemClock } from '../../../../proto/base/time/clock.ts';
import { TurnQueue } from '../../../../proto/base/time/turn-queue.ts';

// Skip the cleanup that Node.js does at exit, because it may hang after connections were reset.
process.on('exit', (code) => process.exit(code));

/** A frame kind that no component uses. */
export const TEST_KIND = 200;

export interface TestNodeOptions {
  readonly name?: string;
  readonly nodeId?: string;
  readonly incarnation?: number;
  readonly clusterId?: string | null;
  readonly cookie?: string;
  readonly secondaryCookie?: string;
  readonly encryption?: boolean;
  readonly tls?: PeerTls | null;
  readonly allowsPlain?: boolean;
  readonly isListening?: boolean;
  readonly judge?: (identity: PeerIdentity) => string | null;
  readonly resolve?: Resolve;
  readonly timings?: Partial<PeerTimings>;
}

export interface Received {
  readonly nodeId: string;
  readonly link: number;
  readonly frame: Buffer;
}

/** Long time-outs, so that a busy machine does not break a link that a test needs. */
const patient: Partial<PeerTimings> = {
  handshakeMs: 60_000,
  silenceMs: 60_000,
  stalledMs: 60_000,
  provingMs: 60_000,
};

export class TestNode {
  readonly nodeId: string;
  readonly name: string;
  readonly links: PeerLinks;
  /** 'up NAME LINK' and 'down NAME LINK refused|lost'. */
  readonly events: string[] = [];
  readonly logs: string[] = [];
  /** The refusals that would abort the start of this node. */
  readonly turnedAway: string[] = [];
  /** The names of the nodes that have announced their stop. */
  readonly farewells: string[] = [];
  readonly received: Received[] = [];
  readonly identities = new Map<string, PeerIdentity>();
  onFrame: (received: Received) => void = (received) => this.received.push(received);
  private readonly names = new Map<string, string>();
  private waiting: { isTrue: () => boolean; resolve: () => void }[] = [];

  constructor(options: TestNodeOptions = {}) {
    this.nodeId = options.nodeId ?? randomBytes(16).toString('hex');
    this.name = options.name ?? `rabbit@${this.nodeId.slice(0, 4)}`;
    this.links = new PeerLinks({
      node: {
        nodeId: this.nodeId,
        name: this.name,
        incarnation: options.incarnation ?? 1,
        version: '1.2.3',
        clusterId: options.clusterId ?? null,
        kind: 'disc',
      },
      cookie: options.cookie ?? 'cookie',
      listen: options.isListening === false ? null : { host: '127.0.0.1', port: 0 },
      secondaryCookie: options.secondaryCookie ?? null,
      encryption: options.encryption ?? true,
      tls: options.tls ?? null,
      allowsPlain: options.allowsPlain ?? false,
      ...(options.resolve && { resolve: options.resolve }),
      clock: new SystemClock(),
      timers: systemRepeater,
      turn: new TurnQueue(setImmediate),
      random: Math.random,
      judge: options.judge ?? (() => null),
      onDiskRefused: (text) => {
        this.turnedAway.push(text);
        return false;
      },
      onSuperseded: (text) => {
        this.turnedAway.push(text);
        return false;
      },
      onFarewell: (nodeId) => this.noted(this.farewells, this.names.get(nodeId)!),
      log: (_level, text) => this.noted(this.logs, text),
      timings: { ...patient, ...options.timings },
    });
    this.links.subscribe({
      onLinkUp: (peer, link) => {
        this.names.set(peer.nodeId, peer.name);
        this.identities.set(peer.nodeId, peer);
        this.noted(this.events, `up ${peer.name} ${link}`);
      },
      onLinkDown: (nodeId, link, isRefused) => {
        this.noted(this.events, `down ${this.names.get(nodeId)} ${link} ${isRefused ? 'refused' : 'lost'}`);
      },
    });
    this.links.handle(TEST_KIND, {
      onFrame: (nodeId, link, frame, rest) => {
        const head = Buffer.from(frame.buffer, frame.byteOffset, frame.length);
        this.onFrame({ nodeId, link, frame: rest === undefined ? head : Buffer.concat([head, rest]) });
        this.look();
      },
    });
  }

  get address(): PeerAddress {
    return { name: this.name, host: '127.0.0.1', port: this.links.port };
  }

  /** Dials the other nodes. */
  know(...others: readonly TestNode[]): void {
    this.links.setPeers(others.map((other) => other.address));
  }

  send(to: TestNode, text: string, channel: 0 | 1 = 0): boolean {
    return this.sendBytes(to, Buffer.from(text), channel);
  }

  sendBytes(to: TestNode, body: Buffer, channel: 0 | 1): boolean {
    const frame = Buffer.concat([Buffer.from([TEST_KIND, 1]), body]);
    return this.links.send(to.nodeId, this.links.linkOf(to.nodeId), channel, frame);
  }

  get texts(): readonly string[] {
    return this.received.map(({ frame }) => frame.toString('utf8', 2));
  }

  isLinkedTo(...others: readonly TestNode[]): boolean {
    return others.every((other) => this.links.linkOf(other.nodeId) !== 0);
  }

  /** Resolves when the condition is true. It is checked after each event of this node. */
  until(isTrue: () => boolean): Promise<void> {
    return new Promise((resolve) => {
      this.waiting.push({ isTrue, resolve });
      this.look();
    });
  }

  look(): void {
    for (const entry of this.waiting.filter(({ isTrue }) => isTrue())) {
      this.waiting = this.waiting.filter((other) => other !== entry);
      entry.resolve();
    }
  }

  private noted(list: string[], text: string): void {
    list.push(text);
    this.look();
  }
}

/** Starts the nodes, and stops them after the test in every case. */
export async function startNodes(context: { after(run: () => Promise<void>): void }, ...nodes: TestNode[]) {
  for (const node of nodes) {
    context.after(() => node.links.stop());
    await node.links.start();
  }
}

/** Waits until all these nodes are linked with each other. */
export async function untilLinked(...nodes: readonly TestNode[]): Promise<void> {
  await Promise.all(nodes.map((node) => node.until(() => node.isLinkedTo(...nodes.filter((other) => other !== node)))));
}
