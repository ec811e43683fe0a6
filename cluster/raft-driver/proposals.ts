/**
 * Sends changes from this node's clients to the leader, on this node or another one, and returns the answers.
 *
 *   submit -> attempt (number, term) -> leader's log -> applied here -> applied by every live node -> answer
 *
 * An attempt can take effect only in the term for which it was made (`isVoid`), and the leader accepts each number once
 * per term. A proposal gets a new attempt and number only when the previous attempt can't take effect any more. That is
 * certain once the leader has refused it, or this node has applied an entry of a later term. Frames that are repeated
 * after a broken link keep their number. So nothing is applied twice.
 *
 * Every proposal gets an answer. A proposal is refused at its deadline, or if no majority is expected soon. The error
 * then says whether the change may still take effect.
 */
import type { ProposalOutcome } from '../../proto/peer/member-frames.ts';
import { encodeProposal, type Proposal } from '../metadata/command-codec.ts';
import type { Command, CommandReply } from '../metadata/commands.ts';
import { MetadataUnavailable } from '../metadata-client.ts';
import type { AppliedWatch, DeferredAnswer } from './applied-watch.ts';

/**
 * Ticks until an unanswered proposal is refused. Such a proposal may have been lost with its leader, or may have taken
 * effect.
 */
const ANSWER_TICKS_MAX = 600;
/** Largest single entry, including its proposer. Larger commands are sent in parts (`batch-part`). */
export const COMMAND_CHARS_MAX = 1024 * 1024;
/**
 * Ticks without a reachable majority before proposals are refused, unless the missing nodes have ended. They cover a
 * blackout of five seconds and the new links after it. Ticks do not pass while this process is paused.
 */
const MAJORITY_GRACE_TICKS = 200;
/** Ticks without a leader, although a majority is reachable, before proposals are refused. */
const LEADERLESS_TICKS_MAX = 100;
/** Ticks with a full disk before pending proposals are refused. Deleting the reserve usually helps sooner. */
const DISK_FULL_TICKS_MAX = 60;
const MAY_TAKE_EFFECT = 'the change may still take effect';
const MAY_HAVE = 'this node was behind and has received a snapshot of the metadata: the change may have taken effect';

export interface ProposalSink {
  resolve(reply: CommandReply): void;
  reject(error: MetadataUnavailable): void;
}

/** Sends proposals to the log. */
export interface ProposalRoute {
  /**
   * Appends to this node's log, as the leader. Returns null if it was accepted, or else the reason. `refused`
   * is called if an accepted proposal was not appended after all.
   */
  proposeHere(text: string, isShortLived: boolean, refused: (reason: string) => void): string | null;
  /** Sends a proposal to the leader on another node. Returns false without a link. */
  sendTo(leader: string, number: number, term: number, text: string): boolean;
  /** Returns null if a majority is reachable, otherwise a text that names the unreachable nodes. */
  whyNoMajority(): string | null;
  /** Returns whether so many voters have ended that the others are no majority. */
  hasMajorityEnded(): boolean;
}

class Attempt implements DeferredAnswer {
  readonly command: Command;
  readonly waitsForAll: boolean;
  readonly sink: ProposalSink;
  readonly deadlineTick: number;
  number: number;
  /** The term of the log to which the proposal was sent. 0 if it can't be in any log. */
  sentTerm = 0;
  /** Whether it was sent more than once with this number. */
  isRepeated = false;
  text = '';
  reply: CommandReply | null = null;

  constructor(command: Command, waitsForAll: boolean, sink: ProposalSink, deadlineTick: number, number: number) {
    this.command = command;
    this.waitsForAll = waitsForAll;
    this.sink = sink;
    this.deadlineTick = deadlineTick;
    this.number = number;
  }

  release(): void {
    this.sink.resolve(this.reply!);
  }

  abandon(error: MetadataUnavailable): void {
    this.sink.reject(error);
  }
}

export class Proposals {
  private readonly nodeId: string;
  private readonly incarnation: number;
  private readonly tickMs: number;
  private readonly route: ProposalRoute;
  private readonly watch: AppliedWatch;
  private readonly pending = new Map<number, Attempt>();
  private readonly unsent = new Set<Attempt>();
  /** Linked nodes. */
  private readonly linked = new Set<string>();
  /** Nodes with a new link. When one of them is the leader, it is sent the unanswered proposals again, once. */
  private readonly unasked = new Set<string>();
  private lastNumber = 0;
  private ticks = 0;
  private earliestDeadline = Number.POSITIVE_INFINITY;
  private leader: string | null = null;
  private term = 0;
  private appliedTerm = 0;
  private minorityTicks = 0;
  private leaderlessTicks = 0;
  private diskFullTicks = 0;

  constructor(
    node: { readonly nodeId: string; readonly incarnation: number },
    tickMs: number,
    route: ProposalRoute,
    watch: AppliedWatch,
  ) {
    this.nodeId = node.nodeId;
    this.incarnation = node.incarnation;
    this.tickMs = tickMs;
    this.route = route;
    this.watch = watch;
  }

  /**
   * Proposes a command. The answer goes to `sink`.
   * @param waitsForAll whether the answer waits until every live node has applied the command, or only this node
   */
  submit(command: Command, waitsForAll: boolean, sink: ProposalSink): void {
    const why = this.mayBeRelinking ? null : this.route.whyNoMajority();
    if (why !== null) {
      sink.reject(new MetadataUnavailable(why));
      return;
    }
    const deadlineTick = this.ticks + ANSWER_TICKS_MAX;
    if (deadlineTick < this.earliestDeadline) this.earliestDeadline = deadlineTick;
    const attempt = new Attempt(command, waitsForAll, sink, deadlineTick, ++this.lastNumber);
    this.pending.set(attempt.number, attempt);
    this.send(attempt);
  }

  onLeader(leader: string | null, term: number): void {
    this.leader = leader;
    this.term = term;
    this.leaderlessTicks = 0;
    if (leader === null) return;
    this.sendAgain(leader);
    this.sendUnsent();
  }

  onLinkUp(nodeId: string): void {
    this.linked.add(nodeId);
    this.unasked.add(nodeId);
    if (nodeId !== this.leader) return;
    this.sendAgain(nodeId);
    this.sendUnsent();
  }

  onLinkDown(nodeId: string): void {
    this.linked.delete(nodeId);
    this.unasked.delete(nodeId);
  }

  /** Repeats the proposals that a broken link to `leader` may have lost. The leader accepts each number once. */
  private sendAgain(leader: string): void {
    if (!this.unasked.delete(leader)) return;
    for (const attempt of this.pending.values()) {
      if (attempt.sentTerm !== this.term) continue;
      attempt.isRepeated = true;
      this.route.sendTo(leader, attempt.number, attempt.sentTerm, attempt.text);
    }
  }

  /** Called when the leader has not accepted an attempt. */
  onRefused(number: number, outcome: ProposalOutcome, reason: string): void {
    const attempt = this.pending.get(number);
    if (attempt === undefined) return;
    // If the proposal was sent twice, the first copy may have been accepted. This node finds out when it applies an
    // entry of the next term.
    if (outcome === 'not-leading' && attempt.isRepeated) return;
    if (outcome !== 'refused') this.renew(attempt);
    else this.refuse(attempt, `the metadata can't be changed now: ${reason}`);
  }

  /**
   * Called for each applied entry. `proposal` is null if the entry had none. `reply` is null if the proposal belongs to
   * another term and had no effect.
   */
  onApplied(index: number, term: number, proposal: Proposal | null, reply: CommandReply | null): void {
    if (proposal !== null && proposal.nodeId === this.nodeId && proposal.incarnation === this.incarnation) {
      const attempt = this.pending.get(proposal.number);
      if (attempt !== undefined) this.answer(attempt, index, reply);
    }
    if (term <= this.appliedTerm) return;
    this.appliedTerm = term;
    for (const attempt of [...this.pending.values()]) {
      if (attempt.sentTerm > 0 && attempt.sentTerm < term) this.renew(attempt);
    }
    this.sendUnsent();
  }

  /** Called when a snapshot replaced the state. It is unknown whether the attempts up to its term are part of it. */
  onSnapshot(term: number): void {
    if (term > this.appliedTerm) this.appliedTerm = term;
    for (const attempt of [...this.pending.values()]) {
      if (attempt.sentTerm === 0 || attempt.sentTerm > term) continue;
      this.refuse(attempt, MAY_HAVE, true);
    }
  }

  /** Links break in every short trouble of the network or of this process. Clients only wait while this is true. */
  get mayBeRelinking(): boolean {
    return this.minorityTicks === 0 || (this.minorityTicks < MAJORITY_GRACE_TICKS && !this.route.hasMajorityEnded());
  }

  get hasPending(): boolean {
    return this.pending.size > 0 || this.unsent.size > 0;
  }

  /**
   * Advances the deadlines by one tick.
   * @param isHeldUp true while committed entries wait to be applied. Deadlines are suspended then, because the answers
   * will come
   * @param hasSlowSyncs true while an election may be waiting for disks. Proposals then wait until their deadlines
   */
  tick(isHeldUp: boolean, isDiskFull: boolean, hasSlowSyncs: boolean): void {
    this.ticks++;
    const why = this.route.whyNoMajority();
    this.minorityTicks = why === null ? 0 : this.minorityTicks + 1;
    if (why !== null && !this.mayBeRelinking) this.refuseAll(why);
    this.leaderlessTicks = this.leader === null && why === null && !hasSlowSyncs ? this.leaderlessTicks + 1 : 0;
    if (this.unsent.size > 0) this.tryUnsent();
    this.diskFullTicks = isDiskFull ? this.diskFullTicks + 1 : 0;
    if (this.diskFullTicks >= DISK_FULL_TICKS_MAX) this.refuseAll('the disk of the metadata log is full');
    if (!isHeldUp && this.earliestDeadline <= this.ticks) this.refuseLate();
  }

  /** Refuses all unanswered proposals. */
  rejectAll(error: MetadataUnavailable): void {
    for (const attempt of this.pending.values()) attempt.sink.reject(error);
    this.pending.clear();
    this.unsent.clear();
    this.watch.abandonAll(error);
  }

  private send(attempt: Attempt): void {
    const { leader, term, nodeId, incarnation } = this;
    const { number, command } = attempt;
    this.unsent.delete(attempt);
    if (leader !== null) {
      const text = encodeProposal({ nodeId, incarnation, number, term, command });
      if (text.length > COMMAND_CHARS_MAX) {
        this.refuseTooLarge(attempt, text.length);
        return;
      }
      attempt.sentTerm = term;
      if (leader === nodeId) {
        this.proposeHere(attempt, text);
        return;
      }
      attempt.text = text;
      if (this.linked.has(leader) && this.route.sendTo(leader, number, term, text)) return;
    }
    attempt.sentTerm = 0;
    attempt.text = '';
    this.unsent.add(attempt);
  }

  private proposeHere(attempt: Attempt, text: string): void {
    const { number } = attempt;
    const refusal = this.route.proposeHere(text, isShortLived(attempt.command), (reason) =>
      this.onRefused(number, 'not-taken', reason),
    );
    if (refusal !== null) this.refuse(attempt, `the metadata can't be changed now: ${refusal}`);
  }

  /** Prepares a new attempt for a proposal that is in no log and never will be. It is sent when there is a leader. */
  private renew(attempt: Attempt): void {
    this.renumber(attempt);
    attempt.sentTerm = 0;
    attempt.isRepeated = false;
    attempt.text = '';
    this.unsent.add(attempt);
  }

  private renumber(attempt: Attempt): void {
    this.pending.delete(attempt.number);
    attempt.number = ++this.lastNumber;
    this.pending.set(attempt.number, attempt);
  }

  /**
   * Sends the waiting proposals. They get new numbers, because a leader must receive a node's numbers in
   * rising order.
   */
  private sendUnsent(): void {
    if (this.leader === null || this.unsent.size === 0) return;
    for (const attempt of [...this.unsent]) {
      this.renumber(attempt);
      this.send(attempt);
    }
  }

  private tryUnsent(): void {
    if (this.leaderlessTicks < LEADERLESS_TICKS_MAX) {
      this.sendUnsent();
      return;
    }
    const why = `the cluster has had no leader for ${LEADERLESS_TICKS_MAX * this.tickMs} ms`;
    for (const attempt of [...this.unsent]) this.refuse(attempt, why);
  }

  private answer(attempt: Attempt, index: number, reply: CommandReply | null): void {
    if (reply === null) {
      this.renew(attempt); // the proposal was appended in a later term and had no effect
      return;
    }
    this.drop(attempt);
    if (!attempt.waitsForAll) {
      attempt.sink.resolve(reply);
      return;
    }
    attempt.reply = reply;
    this.watch.defer(index, attempt);
  }

  private refuseAll(why: string): void {
    for (const attempt of [...this.pending.values()]) {
      const isSent = attempt.sentTerm > 0;
      this.refuse(attempt, isSent ? `${why}; ${MAY_TAKE_EFFECT}` : why, isSent);
    }
  }

  private refuseLate(): void {
    const why = `the metadata log did not answer within ${ANSWER_TICKS_MAX * this.tickMs} ms; ${MAY_TAKE_EFFECT}`;
    this.earliestDeadline = Number.POSITIVE_INFINITY;
    for (const attempt of [...this.pending.values()]) {
      if (attempt.deadlineTick <= this.ticks) this.refuse(attempt, why, true);
      else if (attempt.deadlineTick < this.earliestDeadline) this.earliestDeadline = attempt.deadlineTick;
    }
  }

  private refuseTooLarge(attempt: Attempt, chars: number): void {
    this.drop(attempt);
    const reason = `a command of ${chars} characters is too large, the limit is ${COMMAND_CHARS_MAX}: send it in parts`;
    attempt.sink.resolve({ type: 'refused', reason });
  }

  private refuse(attempt: Attempt, reason: string, mayTakeEffect = false): void {
    this.drop(attempt);
    attempt.sink.reject(new MetadataUnavailable(reason, mayTakeEffect));
  }

  private drop(attempt: Attempt): void {
    this.pending.delete(attempt.number);
    this.unsent.delete(attempt);
  }
}

/** Returns whether everything that the command creates disappears with this process. */
function isShortLived(command: Command): boolean {
  return command.type === 'end-connection' || (command.type === 'declare-queue' && command.queue.owner !== null);
}
