/**
 * Kinds of messages and frames between nodes. The kind is the first byte, the second byte is the format
 * version of that kind. A node that receives an unknown version closes the link.
 *
 * Never reuse a number. 0 to 15 belong to the links themselves (cluster/transport/peer/peer-link.ts) and reach no
 * handler. The others are frames, and each kind has one handler.
 */
export const FrameKind = {
  /** Several frames in one message, each preceded by its length (u32). */
  packed: 0,
  /** A `LinkMessage` of cluster.proto: handshake, adoption, sign of life or farewell. */
  link: 1,
  /** A part of a frame that is too large for one message. */
  part: 2,
  /** A frame that ends with a piece of a body, or with its id; and the end of an id (link-pieces.ts). */
  piece: 3,
  forget: 4,
  // Metadata, members and their liveness: 16 to 31.
  raftMessage: 16,
  raftSnapshotPart: 17,
  raftSnapshotTaken: 18,
  proposal: 19,
  proposalRefused: 20,
  alive: 21,
  heartbeat: 22,
  heartbeatAnswer: 23,
  memberRequest: 24,
  memberAnswer: 25,
  discovery: 26,
  clock: 27,
  // Replicas of a queue: 32 to 47.
  replicaJoin: 32,
  replicaRefused: 33,
  replicaCut: 34,
  replicaSync: 35,
  replicaBatch: 36,
  replicaStored: 37,
  replicaFetch: 38,
  replicaBodies: 39,
  replicaReports: 40,
  replicaSyncOrder: 41,
  replicaMoves: 42,
  // Relayed links: 48, 49.
  relayPeers: 48,
  relayed: 49,
  // Clients of one node on queues of another: 64 to 71.
  queueRequest: 64,
  queueAnswer: 65,
  // The same formats, for queues with large messages in transit.
  largeQueueRequest: 66,
  largeQueueAnswer: 67,
  // Admin requests from one node to another: 80, 81.
  reportRequest: 80,
  reportAnswer: 81,
} as const;
export type FrameKind = (typeof FrameKind)[keyof typeof FrameKind];

/** Frames begin with this kind. */
export const FRAME_KIND_FIRST = 16;

/** Size of kind and version. */
export const FRAME_HEADER_BYTES = 2;
