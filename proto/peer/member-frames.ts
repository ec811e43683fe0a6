/**
 * Encodes and decodes the frames that members exchange about the metadata and about liveness. Every frame
 * begins with kind and version (u8 each). Numbers are u64. Texts are a length (u32) and UTF-8. Decoding
 * throws only RangeErrors.
 *
 *   proposal          term, number, incarnation, text of the command
 *   proposal refused  number, outcome (u8), reason
 *   alive             incarnation, applied index, number, flags (u8: 1 its disk stalls, 2 vitals follow), vitals:
 *                     memory alarm (u8), disk alarm (u8), sickness (u8, 0: none), delay, heard number, heard ago
 *   heartbeat         term, number, number of the last `alive` received from this member, confirmed number, committed index,
 *                     list of (node id, incarnation, applied index)
 *   heartbeat answer  term, number, list of (node id, milliseconds since the node was heard)
 *   member request    number, is it a repetition (u8), operation (u8), node id, name, kind (u8)
 *   member answer     number, outcome (u8), text
 *   discovery         see `DiscoveryFrame`
 *
 * Source: docs/internals/replication.md (Membership, Lease); rule 39.
 */
import type { ByteReader } from '../base/byte-reader.ts';
import { ByteWriter } from '../base/byte-writer.ts';
import { FrameKind } from './frame-kinds.ts';
import { atMost, decode, readList, readText, readTexts, whole, writeText, writeTexts } from './raft-frames.ts';

const VERSION = 1;
const PEERS_MAX = 1000;
/** Smallest size of a text and a u64. */
const HEARD_BYTES_MIN = 12;
/** Smallest size of a text and two u64. */
const APPLIED_BYTES_MIN = 20;

export interface ProposalFrame {
  /** The leader may append the command only in this term of raft. */
  readonly term: number;
  /** Number of the attempt. It rises while the sender runs. */
  readonly number: number;
  readonly incarnation: number;
  readonly text: string;
}

/**
 * not-taken: the proposal is in no log, and may be tried again. not-leading: this frame was not accepted, but
 * an earlier one with the same number may have been. refused: the proposal is in no log, and `reason` is for
 * the client.
 */
export const PROPOSAL_OUTCOMES = ['not-taken', 'not-leading', 'refused'] as const;
export type ProposalOutcome = (typeof PROPOSAL_OUTCOMES)[number];

export interface ProposalRefusedFrame {
  readonly number: number;
  readonly outcome: ProposalOutcome;
  readonly reason: string;
}

export interface AliveFrame {
  readonly incarnation: number;
  readonly appliedIndex: number;
  /** Rises with each `alive` frame, to any node. */
  readonly number: number;
  readonly isDiskStalled: boolean;
  /** Null without the feature `sick_nodes`. */
  readonly vitals: Vitals | null;
}

export const SICKNESSES = ['stalled-disk', 'full-disk', 'slow-disk', 'slow-process', 'slow-network'] as const;
export type Sickness = (typeof SICKNESSES)[number];

export interface Vitals {
  readonly alarms: { readonly memory: boolean; readonly disk: boolean };
  /** The sender's verdict about itself. */
  readonly sickness: Sickness | null;
  /** How long the sender makes work wait. */
  readonly delayMs: number;
  /** The receiver's last `alive` that the sender has got (0: none), and when. They give the round-trip time. */
  readonly heardNumber: number;
  readonly heardAgoMs: number;
}

export interface HeartbeatFrame {
  readonly term: number;
  readonly number: number;
  /**
   * Number of the last `alive` that the controller received from this member. The controller sent this heartbeat after
   * it received that `alive`. 0: none.
   */
  readonly heardNumber: number;
  /** The highest heartbeat of this term that a majority has answered. 0: none. */
  readonly confirmedNumber: number;
  /** The committed index when the controller sent this. */
  readonly committedIndex: number;
  /** The applied indexes of all members, for those that are not linked with each other. */
  readonly applied: readonly { readonly nodeId: string; readonly incarnation: number; readonly appliedIndex: number }[];
}

export interface HeartbeatAnswerFrame {
  readonly term: number;
  readonly number: number;
  readonly heard: readonly { readonly nodeId: string; readonly agoMs: number }[];
}

export const MEMBER_OPERATIONS = ['join', 'remove', 'leave'] as const;
export type MemberOperation = (typeof MEMBER_OPERATIONS)[number];

export interface MemberRequestFrame {
  readonly number: number;
  /**
   * True if the request was sent before, possibly to another controller. It is then no error if the change is already
   * made.
   */
  readonly isRepetition: boolean;
  readonly operation: MemberOperation;
  readonly nodeId: string;
  readonly name: string;
  readonly kind: 'disc' | 'ram';
}

/**
 * done. elsewhere: `text` is the controller's node id, '' if unknown. refused: `text` is the reason. removed:
 * sent without a request, to tell a node that it is not a member any more.
 */
export const MEMBER_OUTCOMES = ['done', 'elsewhere', 'refused', 'removed'] as const;
export type MemberOutcome = (typeof MEMBER_OUTCOMES)[number];

export interface MemberAnswerFrame {
  readonly number: number;
  readonly outcome: MemberOutcome;
  readonly text: string;
}

/** Describes a node that searches for a cluster, or a node that answers such a search. */
export interface DiscoveryFrame {
  readonly name: string;
  readonly kind: 'disc' | 'ram';
  /** The receiver must answer with a frame of its own. */
  readonly isQuestion: boolean;
  /** '': it belongs to no cluster. */
  readonly clusterId: string;
  /** Names of its configured peers and of itself, sorted. */
  readonly names: readonly string[];
  /** The number of its candidacy if it asks for permission to found a cluster, otherwise 0. */
  readonly candidacy: number;
  /** The node and candidacy to which it has given the permission to found a cluster. '': none. */
  readonly grantedTo: string;
  readonly grantedCandidacy: number;
}

export function encodeProposalFrame({ term, number, incarnation, text }: ProposalFrame): Buffer {
  const writer = begin(FrameKind.proposal, 64 + text.length);
  writer.u64(term);
  writer.u64(number);
  writer.u64(incarnation);
  writeText(writer, text);
  return writer.finish();
}

/**
 * Decodes a proposal.
 * @throws RangeError if the frame is malformed, like all functions below
 */
export function decodeProposalFrame(frame: Uint8Array): ProposalFrame {
  return decode('proposal', frame, (reader) => {
    return { term: whole(reader), number: whole(reader), incarnation: whole(reader), text: readText(reader) };
  });
}

export function encodeProposalRefused({ number, outcome, reason }: ProposalRefusedFrame): Buffer {
  const writer = begin(FrameKind.proposalRefused, 256);
  writer.u64(number);
  writer.u8(PROPOSAL_OUTCOMES.indexOf(outcome));
  writeText(writer, reason);
  return writer.finish();
}

export function decodeProposalRefused(frame: Uint8Array): ProposalRefusedFrame {
  return decode('refused proposal', frame, (reader) => {
    const number = whole(reader);
    const outcome = PROPOSAL_OUTCOMES[atMost('outcome', reader.u8(), PROPOSAL_OUTCOMES.length - 1)]!;
    return { number, outcome, reason: readText(reader) };
  });
}

export function encodeAlive({ incarnation, appliedIndex, number, isDiskStalled, vitals }: AliveFrame): Buffer {
  const writer = begin(FrameKind.alive, 64);
  writer.u64(incarnation);
  writer.u64(appliedIndex);
  writer.u64(number);
  writer.u8((isDiskStalled ? 1 : 0) | (vitals === null ? 0 : 2));
  if (vitals !== null) {
    const { alarms, sickness, delayMs, heardNumber, heardAgoMs } = vitals;
    writer.u8(alarms.memory ? 1 : 0);
    writer.u8(alarms.disk ? 1 : 0);
    writer.u8(sickness === null ? 0 : 1 + SICKNESSES.indexOf(sickness));
    for (const value of [delayMs, heardNumber, heardAgoMs]) writer.u64(value);
  }
  return writer.finish();
}

export function decodeAlive(frame: Uint8Array): AliveFrame {
  return decode('sign of life', frame, (reader) => {
    const incarnation = whole(reader);
    const appliedIndex = whole(reader);
    const number = whole(reader);
    const flags = atMost('flag', reader.u8(), 3);
    const vitals = (flags & 2) === 0 ? null : readVitals(reader);
    return { incarnation, appliedIndex, number, isDiskStalled: (flags & 1) !== 0, vitals };
  });
}

function readVitals(reader: ByteReader): Vitals {
  const alarms = { memory: flag(reader), disk: flag(reader) };
  const sickness = SICKNESSES[atMost('sickness', reader.u8(), SICKNESSES.length) - 1] ?? null;
  return { alarms, sickness, delayMs: whole(reader), heardNumber: whole(reader), heardAgoMs: whole(reader) };
}

export function encodeHeartbeat(heartbeat: HeartbeatFrame): Buffer {
  const writer = begin(FrameKind.heartbeat, 64 + 64 * heartbeat.applied.length);
  writer.u64(heartbeat.term);
  writer.u64(heartbeat.number);
  writer.u64(heartbeat.heardNumber);
  writer.u64(heartbeat.confirmedNumber);
  writer.u64(heartbeat.committedIndex);
  writer.u32(heartbeat.applied.length);
  for (const { nodeId, incarnation, appliedIndex } of heartbeat.applied) {
    writeText(writer, nodeId);
    writer.u64(incarnation);
    writer.u64(appliedIndex);
  }
  return writer.finish();
}

export function decodeHeartbeat(frame: Uint8Array): HeartbeatFrame {
  return decode('heartbeat', frame, (reader) => {
    const term = whole(reader);
    const number = whole(reader);
    const heardNumber = whole(reader);
    const confirmedNumber = whole(reader);
    const committedIndex = whole(reader);
    const applied = readList(reader, APPLIED_BYTES_MIN, (item) => {
      return { nodeId: readText(item), incarnation: whole(item), appliedIndex: whole(item) };
    });
    return { term, number, heardNumber, confirmedNumber, committedIndex, applied };
  });
}

export function encodeHeartbeatAnswer({ term, number, heard }: HeartbeatAnswerFrame): Buffer {
  const writer = begin(FrameKind.heartbeatAnswer, 64 + 48 * heard.length);
  writer.u64(term);
  writer.u64(number);
  writer.u32(heard.length);
  for (const { nodeId, agoMs } of heard) {
    writeText(writer, nodeId);
    writer.u64(agoMs);
  }
  return writer.finish();
}

export function decodeHeartbeatAnswer(frame: Uint8Array): HeartbeatAnswerFrame {
  return decode('answer to a heartbeat', frame, (reader) => {
    const term = whole(reader);
    const number = whole(reader);
    const heard = readList(reader, HEARD_BYTES_MIN, (item) => ({ nodeId: readText(item), agoMs: whole(item) }));
    atMost('nodes heard of', heard.length, PEERS_MAX);
    return { term, number, heard };
  });
}

export function encodeMemberRequest(request: MemberRequestFrame): Buffer {
  const writer = begin(FrameKind.memberRequest, 128);
  writer.u64(request.number);
  writer.u8(request.isRepetition ? 1 : 0);
  writer.u8(MEMBER_OPERATIONS.indexOf(request.operation));
  writeText(writer, request.nodeId);
  writeText(writer, request.name);
  writer.u8(request.kind === 'ram' ? 1 : 0);
  return writer.finish();
}

export function decodeMemberRequest(frame: Uint8Array): MemberRequestFrame {
  return decode('request of a member', frame, (reader) => {
    const number = whole(reader);
    const isRepetition = flag(reader);
    const operation = MEMBER_OPERATIONS[atMost('operation', reader.u8(), MEMBER_OPERATIONS.length - 1)]!;
    const nodeId = readText(reader);
    return { number, isRepetition, operation, nodeId, name: readText(reader), kind: kind(reader) };
  });
}

export function encodeMemberAnswer({ number, outcome, text }: MemberAnswerFrame): Buffer {
  const writer = begin(FrameKind.memberAnswer, 256);
  writer.u64(number);
  writer.u8(MEMBER_OUTCOMES.indexOf(outcome));
  writeText(writer, text);
  return writer.finish();
}

export function decodeMemberAnswer(frame: Uint8Array): MemberAnswerFrame {
  return decode('answer to a member', frame, (reader) => {
    const number = whole(reader);
    const outcome = MEMBER_OUTCOMES[atMost('outcome', reader.u8(), MEMBER_OUTCOMES.length - 1)]!;
    return { number, outcome, text: readText(reader) };
  });
}

export function encodeDiscovery(discovery: DiscoveryFrame): Buffer {
  const writer = begin(FrameKind.discovery, 256);
  writeText(writer, discovery.name);
  writer.u8(discovery.kind === 'ram' ? 1 : 0);
  writer.u8(discovery.isQuestion ? 1 : 0);
  writeText(writer, discovery.clusterId);
  writeTexts(writer, discovery.names);
  writer.u64(discovery.candidacy);
  writeText(writer, discovery.grantedTo);
  writer.u64(discovery.grantedCandidacy);
  return writer.finish();
}

export function decodeDiscovery(frame: Uint8Array): DiscoveryFrame {
  return decode('discovery', frame, (reader) => {
    const name = readText(reader);
    const nodeKind = kind(reader);
    const isQuestion = flag(reader);
    const clusterId = readText(reader);
    const names = readTexts(reader);
    atMost('configured peers', names.length, PEERS_MAX);
    const candidacy = whole(reader);
    const grantedTo = readText(reader);
    const grantedCandidacy = whole(reader);
    return { name, kind: nodeKind, isQuestion, clusterId, names, candidacy, grantedTo, grantedCandidacy };
  });
}

function begin(frameKind: number, capacityBytes: number): ByteWriter {
  const writer = new ByteWriter(capacityBytes);
  writer.u8(frameKind);
  writer.u8(VERSION);
  return writer;
}

function flag(reader: ByteReader): boolean {
  return atMost('flag', reader.u8(), 1) === 1;
}

function kind(reader: ByteReader): 'disc' | 'ram' {
  return flag(reader) ? 'ram' : 'disc';
}
