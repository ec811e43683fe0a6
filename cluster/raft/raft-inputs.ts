/**
 * The inputs that wait for the raft port while a Ready is written: proposals, ticks, messages of peers, and
 * reports of the transport. Each kind has a limit.
 *
 * Each round passes a limited number of inputs to the port, because the port copies its arrays at each append and
 * passes them as arguments. A snapshot gets a round of its own: nothing else may reach the port between a snapshot and
 * its Ready.
 */
import { Entry, Message, MessageType, type RawNode, StateType } from './port.ts';
import type { ElectionHurry } from './raft-group-api.ts';

/** Called when an accepted proposal could not be appended to the log. */
export type RefusedProposal = (reason: string) => void;

/**
 * Maximum number of proposals in one round. They take about 3 ms, because the port converts each one to JSON to measure
 * it.
 */
const PROPOSALS_PER_ROUND = 250;
const PROPOSAL_CHARS_PER_ROUND = 4 * 1024 * 1024;
const MESSAGES_PER_ROUND = 256;
/** Maximum number of waiting messages of peers. Further ones are dropped, which raft tolerates. */
const MESSAGES_MAX = 4096;
const REPORTS_MAX = 1024;

interface WaitingProposal {
  readonly data: string;
  readonly isShortLived: boolean;
  readonly refused: RefusedProposal;
}

export class RaftInputs {
  private readonly ticksMax: number;
  private ticks = 0;
  private proposals: WaitingProposal[] = [];
  private chars = 0;
  private messages: Message[] = [];
  private reports: (() => void)[] = [];
  /** The latest request for a pre-vote. The port ignores it if this node has heard from a leader recently. */
  private preVote: Message | null = null;
  hurry: ElectionHurry | null = null;
  /** True if the last round had only proposals that need not survive the process. */
  isRoundShortLived = false;

  /**
   * @param ticksMax the limit for waiting ticks. It keeps a node from starting an election just because it was paused
   */
  constructor(ticksMax: number) {
    this.ticksMax = ticksMax;
  }

  get proposalCount(): number {
    return this.proposals.length;
  }

  get proposalChars(): number {
    return this.chars;
  }

  pushProposal(data: string, isShortLived: boolean, refused: RefusedProposal): void {
    this.proposals.push({ data, isShortLived, refused });
    this.chars += data.length;
  }

  pushMessage(message: Message): boolean {
    if (this.messages.length >= MESSAGES_MAX) return false;
    this.messages.push(message);
    return true;
  }

  pushReport(report: () => void): void {
    if (this.reports.length < REPORTS_MAX) this.reports.push(report);
  }

  addTick(): void {
    if (this.ticks < this.ticksMax) this.ticks++;
  }

  refuseAll(reason: string): void {
    const refused = this.proposals;
    this.proposals = [];
    this.messages = [];
    this.reports = [];
    this.chars = 0;
    for (const proposal of refused) proposal.refused(reason);
  }

  /** Runs one round. Remaining inputs wait for the next one. */
  run(node: RawNode, nodeId: string): void {
    this.isRoundShortLived = false;
    const isOnlyProposals =
      this.ticks === 0 && this.messages.length === 0 && this.reports.length === 0 && this.hurry === null;
    for (const report of this.reports.splice(0)) report();
    for (; this.ticks > 0; this.ticks--) {
      // Ticks that arrive together cause one heartbeat, with the last of them.
      if (this.ticks >= node.raft.heartbeatTimeout) node.raft.heartbeatElapsed = 0;
      node.tick();
    }
    if (!this.runMessages(node)) return;
    if (this.messages.length === 0) this.runHurry(node);
    this.runProposals(node, nodeId, isOnlyProposals);
  }

  /** Applies `hurry`. This runs after the messages, because the last heartbeat of the leader may be among them. */
  private runHurry(node: RawNode): void {
    if (this.hurry === null) return;
    const { leader, ticksLeft, isGone } = this.hurry;
    this.hurry = null;
    const { raft } = node;
    if (raft.state !== StateType.StateFollower || raft.lead !== leader) return;
    for (let left = raft.randomizedElectionTimeout - raft.electionElapsed; left > ticksLeft; left--) node.tick();
    if (!isGone || raft.lead !== leader) return;
    // The port votes only after the shortest election time-out. Skip that time, but keep this node's own turn.
    const skipped = Math.max(0, raft.electionTimeout - raft.electionElapsed);
    raft.electionElapsed += skipped;
    raft.randomizedElectionTimeout += skipped;
    // Another member may have noticed the end first. Raft tolerates repeated messages.
    if (this.preVote?.term === raft.term + 1) node.step(this.preVote);
  }

  /** Returns false if a snapshot ended the round. */
  private runMessages(node: RawNode): boolean {
    let count = 0;
    while (count < this.messages.length && count < MESSAGES_PER_ROUND) {
      const message = this.messages[count]!;
      const isSnapshot = message.type === MessageType.MsgSnap;
      if (isSnapshot && (count > 0 || node.hasReady())) break;
      // A follower would forward a proposal in the name of its sender, and the leader would then end the link.
      const isMisdirected = message.type === MessageType.MsgProp && node.raft.state !== StateType.StateLeader;
      // An error means that the message was not used, for example because its sender is unknown. It counts as lost.
      if (!isMisdirected) node.step(message);
      if (message.type === MessageType.MsgPreVote) this.onPreVote(node, message);
      count++;
      if (isSnapshot) break;
    }
    const isSnapshotNext = count < this.messages.length && this.messages[count]!.type === MessageType.MsgSnap;
    const wasSnapshot = count > 0 && this.messages[count - 1]!.type === MessageType.MsgSnap;
    this.messages.splice(0, count);
    return !isSnapshotNext && !wasSnapshot;
  }

  /**
   * Two members that ask for pre-votes at once would both get them, and then split the votes. Slow syncs make that likely,
   * because requests wait for them. So the member with the higher id gives up its attempt.
   */
  private onPreVote({ raft }: RawNode, request: Message): void {
    this.preVote = request;
    const { from, term, index, logTerm } = request;
    const isRival = raft.state === StateType.StatePreCandidate && term === raft.term + 1;
    if (isRival && from < raft.id && raft.raftLog.isUpToDate(index, logTerm)) raft.becomeFollower(raft.term, '');
  }

  /** Passes all proposals in one message. The port appends or drops them together. */
  private runProposals(node: RawNode, nodeId: string, isOnlyProposals: boolean): void {
    let count = 0;
    let chars = 0;
    while (count < this.proposals.length && count < PROPOSALS_PER_ROUND && chars < PROPOSAL_CHARS_PER_ROUND) {
      chars += this.proposals[count++]!.data.length;
    }
    if (count === 0) return;
    const proposals = this.proposals.splice(0, count);
    this.chars -= chars;
    this.isRoundShortLived = isOnlyProposals && proposals.every((proposal) => proposal.isShortLived);
    const entries = proposals.map(({ data }) => new Entry({ data }));
    const error = node.step(new Message({ type: MessageType.MsgProp, from: nodeId, entries }));
    if (error === null) return;
    for (const proposal of proposals) proposal.refused(`the metadata log has refused the change: ${error.message}`);
  }
}
