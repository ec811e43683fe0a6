/** Rules about dead letters that wait, and about other messages that no client repeats. */
import type { PlantedFault } from './fault.ts';

const RESERVATIONS = 'node/broker/queue/contents/reservations.ts';
const WRITER = 'node/broker/dead-letter/dead-letter-writer.ts';
const PENDING = 'node/broker/queue/dead-letters/pending-dead-letters.ts';
const ROOM = { test: 'broker/dead-letter/room.test.ts' };
const KEPT = { test: 'broker/dead-letter/at-least-once.test.ts' };
const STRANDED = { test: 'broker/dead-letter/stranded.test.ts' };
const NODES = { test: 'sim/dead-letters.test.ts' };

export const LETTER_FAULTS: readonly PlantedFault[] = [
  {
    name: 'waiting dead letters get the room of their target before clients',
    file: 'node/broker/queue/contents/eviction.ts',
    from: '(this.reservations?.count ?? 0)',
    to: '0',
    by: ROOM,
  },
  {
    name: 'a letter names its source to a target on another node',
    file: 'proto/peer/queue-frame-reader.ts',
    from: 'contentOf(item).sourceId = item.position;',
    to: '',
    by: NODES,
  },
  {
    name: 'a reservation lapses unless it is renewed',
    file: RESERVATIONS,
    from: 'reservation.isOld = true;',
    to: '',
    by: ROOM,
  },
  {
    name: 'a full queue that holds dead letters takes those of a fuller source',
    file: RESERVATIONS,
    from: 'return this.fill.countsLetters ?',
    to: 'return false ?',
    by: ROOM,
  },
  {
    name: 'a queue that holds no dead letters keeps its exact limit',
    file: RESERVATIONS,
    from: 'return this.fill.countsLetters ?',
    to: 'return true ?',
    by: ROOM,
  },
  {
    name: 'a copy that frees nothing in its source stays within the limit of its target',
    file: WRITER,
    from: 'holds.isAhead(target)',
    to: 'false',
    by: ROOM,
  },
  {
    name: 'no room is requested before the flag shared_limits',
    file: WRITER,
    from: 'owner.mayReserve()',
    to: 'true',
    by: ROOM,
  },
  {
    name: 'a purge settles the dead letters that are only on disk',
    file: PENDING,
    from: 'pager.settleAll(lane, positions.copy());',
    to: ';',
    by: KEPT,
  },
  {
    name: 'a dead letter that has waited is not passed over by the first binding',
    file: 'node/broker/dead-letter/dead-letter.ts',
    from: 'dead.hold === null && isPassedOver',
    to: 'isPassedOver',
    by: STRANDED,
  },
  {
    name: 'a waiting dead letter keeps the strategy at-least-once when its policy is cleared',
    file: WRITER,
    from: 'this.hasKept && this.holds.count > 0',
    to: 'false',
    by: KEPT,
  },
  {
    name: 'a new leader finds its stranded letters before it counts or applies a limit',
    file: 'node/broker/queue/contents/eviction.ts',
    from: 'lanes[0]?.deadBelow ?? 0',
    to: '0',
    by: NODES,
  },
  {
    name: 'stranded letters leave a disk before its alarm',
    file: 'node/broker/alarms/peer-alarms.ts',
    from: 'this.diskLimitBytes / 4',
    to: '0',
    by: STRANDED,
  },
  {
    name: 'a message that has waited for a deleted queue goes to the next one of its name',
    file: 'node/broker/publishing/publish-line.ts',
    from: 'nowMs + HEIR_WAIT_MS',
    to: 'nowMs',
    by: NODES,
  },
  {
    name: 'the log records the death of each letter that waits',
    file: PENDING,
    from: 'this.heldCount < MARKED_COUNT_MAX',
    to: "letter.reason === 'rejected'",
    by: NODES,
  },
  {
    name: 'an ordered queue records at once what its length limit drops',
    file: 'node/broker/queue/contents/contents.ts',
    from: "reason === 'maxlen' || ",
    to: '',
    by: { test: 'broker/queue/pending-dead-letters.test.ts' },
  },
  {
    name: 'a message that no client repeats waits for a queue that is down',
    file: 'node/broker/publishing/waiting-rules.ts',
    from: "isNew && share.bytes >= memory.freeBytes(1) ? 'drop' : 'wait'",
    to: "'nack'",
    by: { test: 'broker/dead-letter/forwarder.test.ts' },
  },
];
