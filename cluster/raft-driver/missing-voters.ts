/**
 * Reports the voters of the metadata that do not answer. A voter is missing if the cluster considers it dead, or if it
 * has no link with this node. The second check is needed because a minority can't declare a node dead. A result is
 * reported only when it is stable, and is not reported again until it changes.
 */

import { nodeNameOf } from '../metadata/node-names.ts';
import type { MetadataView } from '../metadata-client.ts';
import type { PeerNetwork } from '../peer-network.ts';
import type { RaftStatus } from '../raft/raft-group-api.ts';

/** Ticks (50 ms each) between two checks. */
const LOOK_TICKS = 10;
/**
 * Number of consecutive checks (3 s) that must have the same result before it is reported. Most nodes that restart are
 * back by then.
 */
const LOOKS = 6;

export interface VotersEvents {
  /**
   * Called after a change.
   * @param names names of the voters that do not answer; [] if all answer again
   * @param voterCount number of voters, including this node
   */
  onVotersMissing(names: readonly string[], voterCount: number): void;
}

/** The part of `MetadataDriver` that is needed here. */
export interface VoterSource {
  readonly view: Pick<MetadataView, 'get'>;
  readonly status: Pick<RaftStatus, 'membership'> | null;
}

/** Returns the text that both the log and `cluster_status` show. */
export function votersMissingText(missingCount: number, voterCount: number): string {
  return `voters missing: ${missingCount} of ${voterCount}`;
}

/** Returns a text that names the unreachable voters if the remaining voters are not a majority, otherwise null. */
export function whyNoMajority(
  ownId: string,
  voters: readonly string[],
  network: Pick<PeerNetwork, 'linkOf'>,
  nameOf: (voter: string) => string,
): string | null {
  const unreachable = voters.filter((voter) => voter !== ownId && network.linkOf(voter) === 0);
  const reachable = voters.length - unreachable.length;
  if (voters.length === 0 || reachable * 2 > voters.length) return null;
  const who = `${unreachable.map(nameOf).join(', ')} ${unreachable.length === 1 ? 'is' : 'are'} not`;
  return `no majority: ${reachable} of ${voters.length} disc nodes reachable (${who})`;
}

export class MissingVoters {
  private readonly nodeId: string;
  private readonly metadata: VoterSource;
  private readonly network: Pick<PeerNetwork, 'linkOf'>;
  private readonly events: VotersEvents;
  private ticks = 0;
  private told = '';
  private seen = '';
  private looks = 0;

  /** @param nodeId the id of this node */
  constructor(nodeId: string, metadata: VoterSource, network: Pick<PeerNetwork, 'linkOf'>, events: VotersEvents) {
    this.nodeId = nodeId;
    this.metadata = metadata;
    this.network = network;
    this.events = events;
  }

  /** Call it every 50 ms. */
  tick(): void {
    if (++this.ticks % LOOK_TICKS !== 0) return;
    const voters = this.metadata.status?.membership.voters ?? [];
    const names = voters.filter((voter) => this.isMissing(voter)).map((voter) => this.nameOf(voter));
    const seen = names.join(', ');
    this.looks = seen === this.seen ? this.looks + 1 : 1;
    this.seen = seen;
    if (this.looks < LOOKS || seen === this.told) return;
    this.told = seen;
    this.events.onVotersMissing(names, voters.length);
  }

  private isMissing(voter: string): boolean {
    if (voter === this.nodeId) return false;
    return this.network.linkOf(voter) === 0 || this.metadata.view.get('nodes', voter)?.isUp === false;
  }

  private nameOf(voter: string): string {
    return nodeNameOf(this.metadata.view, voter);
  }
}
