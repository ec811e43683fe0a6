/**
 * Keeps slow syncs from causing elections.
 *
 * A member handles no message while it syncs. If the syncs of a majority take longer than the election time-out, plain
 * raft never keeps a leader: a leader steps down before its followers answer, and a candidate gives up before the votes
 * arrive. A longer time-out would delay every failover, so members wait longer only if they know of a slow sync:
 *
 * - A follower that syncs sends signs of life. They go to its leader, or during an election to all voters.
 * - After a slow sync, a member allows the others a multiple of that time. The next heartbeat of a leader ends this.
 *
 * Leaders and candidates send no such signs, so a majority with fast disks replaces them in the usual time.
 *
 * A sign of life is an answer to a heartbeat, which all releases accept at any time. It acknowledges no entry and grants
 * no vote, so it need not wait for the disk. Only timers change, on which the safety of raft does not depend.
 */
import { Message, MessageType, type RawNode, StateType } from './port.ts';

/** The ticks after which a sync is slow, and between two signs of life. Less than half of the election time-out. */
const SLOW_TICKS = 4;
/** A voter must wait for up to two syncs of others: that of the last vote, and that of the leader's first entry. */
const PATIENCE_FACTOR = 3;
/** Limits the signs of life and the patience to 10 s, so that a disk that hangs cannot prevent elections. */
const TICKS_MAX = 200;

export class SlowSyncs {
  private readonly raft: RawNode['raft'];
  /** The duration of the running sync. */
  private syncTicks = 0;
  /** The coming ticks that do not count towards the election time-out. */
  private patienceTicks = 0;
  /** The duration of a transfer of the leadership, without this member's own syncs. */
  private transferTicks = 0;

  constructor({ raft }: RawNode) {
    this.raft = raft;
  }

  get isPatient(): boolean {
    return this.patienceTicks > 0;
  }

  /** Call it for each tick. Returns whether `signsOfLife` are due. */
  tick(isSyncing: boolean): boolean {
    const { raft } = this;
    if (isSyncing && ++this.syncTicks >= SLOW_TICKS) this.waitFor(PATIENCE_FACTOR * this.syncTicks);
    // The port drops all proposals during a transfer, and gives up only at the time-out that patience postpones.
    if (raft.leadTransferee === '') this.transferTicks = 0;
    else if (!isSyncing && ++this.transferTicks % raft.electionTimeout === 0) raft.abortLeaderTransfer();
    if (!this.isPatient) return false;
    this.patienceTicks--;
    // A member that has given up on its leader stays ready to vote, and repeats its request for pre-votes.
    const hasGivenUp = raft.electionElapsed >= raft.electionTimeout || raft.state === StateType.StatePreCandidate;
    // The negative time makes up for the ticks that wait in `RaftInputs`.
    if (!hasGivenUp) raft.electionElapsed = -raft.electionTimeout;
    return isSyncing && this.syncTicks % SLOW_TICKS === 0 && this.syncTicks <= TICKS_MAX;
  }

  signsOfLife(voters: readonly string[]): Message[] {
    const { id, state, lead, vote, term } = this.raft;
    if (state !== StateType.StateFollower || (lead === '' && vote === '')) return [];
    const waiting = lead === '' ? voters.filter((voter) => voter !== id) : [lead];
    return waiting.map((to) => new Message({ type: MessageType.MsgHeartbeatResp, from: id, to, term }));
  }

  onSynced(): void {
    this.syncTicks = 0;
  }

  /** Call it when a message arrives. The port itself handles the signs of life that a leader gets. */
  onMessage({ type, term }: Message): void {
    if (term !== this.raft.term) return;
    if (type === MessageType.MsgHeartbeat) this.patienceTicks = 0;
    if (type === MessageType.MsgHeartbeatResp && this.raft.lead === '') this.waitFor(2 * SLOW_TICKS);
  }

  private waitFor(ticks: number): void {
    this.patienceTicks = Math.min(TICKS_MAX, Math.max(this.patienceTicks, ticks));
  }
}
