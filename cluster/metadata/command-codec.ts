/**
 * Encodes commands for the metadata log: the format version, then JSON with the command and its proposer. This lets a
 * proposer recognise its own entries when they are committed.
 */
import type { Command } from './commands.ts';
import { fromJson, toJson } from './json-text.ts';

const COMMAND_VERSION = '1';

/** One attempt to apply a command, identified by (node, incarnation, number). */
export interface Proposal {
  readonly nodeId: string;
  readonly incarnation: number;
  readonly number: number;
  /**
   * The raft term in which the proposal is valid. In the log of a later term it has no effect. Once the proposer has
   * applied an entry of a later term, it can therefore safely repeat an unanswered proposal. Absent in proposals of
   * earlier releases: valid in any term.
   */
  readonly term?: number;
  readonly command: Command;
}

export function encodeProposal(proposal: Proposal): string {
  return COMMAND_VERSION + toJson(proposal);
}

/**
 * Decodes an entry of the log.
 * @throws Error for an unknown format version or damaged text. The node cannot continue after such an entry
 */
export function decodeProposal(text: string): Proposal {
  if (!text.startsWith(`${COMMAND_VERSION}{`)) {
    throw new Error(`metadata command has format '${text.slice(0, 1)}', this release reads format ${COMMAND_VERSION}`);
  }
  // The command may have a type that only a later release knows. `apply` checks the command and replies.
  return fromJson(text.slice(COMMAND_VERSION.length)) as Proposal;
}

/**
 * Returns whether a proposal belongs to another term. It must not be applied then, because its proposer may
 * have sent it again.
 */
export function isVoid(proposal: Proposal, term: number): boolean {
  return proposal.term !== undefined && proposal.term !== term;
}
