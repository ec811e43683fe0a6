/**
 * The leader's side of proposals from other nodes. Each node numbers its proposals. The leader accepts each number of a
 * node once per term, and immediately refuses a proposal that it can't accept.
 *
 * After a broken link, a follower repeats all its unanswered proposals. If the proposal was accepted before, the
 * repetition is ignored, because the log delivers the answer. If it was refused, it is refused again. These records are
 * valid for one term and one incarnation of the node, because only this leader appends entries in its term.
 */
import { ProposalFrame, type ProposalOutcome, ProposalRefusedFrame } from '../../proto/peer/member-frames.ts';
import { decodeProposal } from '../metadata/command-codec.ts';
import { PeerChannel, type PeerNetwork } from '../peer-network.ts';
import type { RaftStatus } from '../raft/raft-group-api.ts';

/**
 * The number of refused proposals that are remembered per node and term. A repetition of an older one gets no answer
 * and times out.
 */
const REFUSED_MAX = 20_000;

interface Taken {
  readonly term: number;
  readonly incarnation: number;
  lastNumber: number;
  readonly refused: Set<number>;
}

/** The part of the raft group that is needed here. */
export interface IntakeGroup {
  readonly status: RaftStatus;
  propose(data: string, isShortLived: boolean, refused: (reason: string) => void): string | null;
}

export class ProposalIntake {
  private readonly network: PeerNetwork;
  private readonly taken = new Map<string, Taken>();

  constructor(network: PeerNetwork) {
    this.network = network;
  }

  /**
   * Handles a proposal of another node.
   * @throws RangeError if the frame or its proposal is malformed
   */
  onFrame(nodeId: string, frame: Uint8Array, group: IntakeGroup | null, charsMax: number): void {
    const { term, number, incarnation, text } = ProposalFrame.decode(frame);
    const status = group?.status;
    if (group === null || status === undefined || !status.isLeader || status.term !== term) {
      this.refuse(nodeId, number, 'not-leading', 'this node does not lead in that term');
      return;
    }
    const { voters, learners } = status.membership;
    if (!voters.includes(nodeId) && !learners.includes(nodeId)) {
      this.refuse(nodeId, number, 'refused', `node ${nodeId} is not a member of the cluster`);
      return;
    }
    checkProposal(nodeId, incarnation, number, text, charsMax);
    const taken = this.takenOf(nodeId, term, incarnation);
    if (number <= taken.lastNumber) {
      if (taken.refused.has(number)) this.refuse(nodeId, number, 'not-taken', 'it was refused before');
      return;
    }
    taken.lastNumber = number;
    const refusal = group.propose(text, false, (reason) => {
      this.note(taken, number);
      this.refuse(nodeId, number, 'not-taken', reason);
    });
    if (refusal === null) return;
    taken.lastNumber = number - 1; // the proposal was not accepted, so a repetition must be checked again
    this.refuse(nodeId, number, 'refused', refusal);
  }

  private takenOf(nodeId: string, term: number, incarnation: number): Taken {
    const known = this.taken.get(nodeId);
    if (known !== undefined && known.term === term && known.incarnation === incarnation) return known;
    const taken: Taken = { term, incarnation, lastNumber: 0, refused: new Set() };
    this.taken.set(nodeId, taken);
    return taken;
  }

  private note(taken: Taken, number: number): void {
    if (taken.refused.size < REFUSED_MAX) taken.refused.add(number);
  }

  private refuse(nodeId: string, number: number, outcome: ProposalOutcome, reason: string): void {
    const frame = ProposalRefusedFrame.encode({ number, outcome, reason });
    // If there is no link, the refusal is dropped. The sender repeats the proposal on its next link.
    this.network.send(nodeId, this.network.linkOf(nodeId), PeerChannel.control, frame);
  }
}

/** Checks a proposal before it is written to the log, because a log entry that can't be decoded stops every node. */
function checkProposal(nodeId: string, incarnation: number, number: number, text: string, charsMax: number): void {
  if (text.length > charsMax)
    throw new RangeError(`a proposal has ${text.length} characters, expected at most ${charsMax}`);
  try {
    const proposal = decodeProposal(text);
    if (proposal.nodeId === nodeId && proposal.incarnation === incarnation && proposal.number === number) return;
  } catch (error) {
    throw new RangeError(`proposal ${number} of ${nodeId} can't be read: ${String(error)}`); // refusal: the sender made the error
  }
  throw new RangeError(`proposal ${number} of ${nodeId} names another proposer`);
}
