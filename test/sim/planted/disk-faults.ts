/** Rules about the space on a disk. */
import type { PlantedFault } from './fault.ts';

const ROOM = 'node/broker/alarms/disk-room.ts';
const ALARMS = 'node/broker/alarms/peer-alarms.ts';
const DATABASE = 'storage/database/database.ts';
const PIECES = 'storage/bodies/shared-pieces.ts';
const PIECE_MODEL = { test: 'storage/bodies/shared-pieces.test.ts' };
const SHARES = { test: 'broker/alarms/disk-room.test.ts' };
const NODE = { test: 'limits/disk-alarm.test.ts' };
const REFUSED = { test: 'storage/database/refused-appends.test.ts' };

const fault = (name: string, file: string, from: string, to: string, by: PlantedFault['by']): PlantedFault => ({
  name: `disk: ${name}`,
  file,
  from,
  to,
  by,
});

export const DISK_FAULTS: readonly PlantedFault[] = [
  fault('an alarm blocks the large queues', ROOM, 'this.largeQueues.has(definition.id)', 'false', NODE),
  fault(
    'large vhosts leave room for small ones',
    ROOM,
    '[roomAbove(1), roomAbove(2)]',
    '[roomAbove(2), roomAbove(2)]',
    SHARES,
  ),
  fault('small queues leave room for empty ones', ROOM, 'roomAbove(1 / 2)', 'ofLarge', SHARES),
  fault(
    'a huge limit blocks everything',
    ROOM,
    'Math.min(limitBytes / 4, QUARTER_BYTES_MAX)',
    'limitBytes / 4',
    SHARES,
  ),
  fault(
    'a message stays charged until it is answered',
    ROOM,
    'this.chargedBytes += queue.unansweredBytes!;',
    '',
    SHARES,
  ),
  fault(
    'a large message needs room without an alarm',
    ALARMS,
    'CHARGED_BYTES_MIN = 16 * 1024',
    'CHARGED_BYTES_MIN = Infinity',
    NODE,
  ),
  fault(
    'an exchange moves messages into its own large queues',
    ALARMS,
    "kind === 'task' && store !== destination",
    'false',
    SHARES,
  ),
  fault('a transaction waits as a whole', 'node/amqp091/connection/alarm-blocker.ts', "mode === 'tx' ||", '', NODE),
  fault(
    'an ack waits behind a publish without a confirm',
    'node/amqp091/connection/alarm-blocker.ts',
    "mode === 'plain' &&",
    'false &&',
    NODE,
  ),
  fault(
    'an ack also waits if its channel was blocked earlier',
    'node/amqp091/connection/alarm-blocker.ts',
    "mode !== 'confirm' ||",
    '',
    NODE,
  ),
  fault('a stop stores the messages that wait for the disk', ALARMS, 'this.lastBytes = bytes;', '', NODE),
  fault(
    'acks pass publishes with confirms',
    'node/amqp091/connection/alarm-blocker.ts',
    '!this.connection.channelSet.isConsuming ||',
    'true ||',
    NODE,
  ),
  fault(
    'no room is reported before the flag shared_limits',
    'cluster/membership/health.ts',
    "hasFeature(this.view, 'shared_limits')",
    'true',
    { test: 'cluster/membership/health.test.ts' },
  ),
  fault(
    'messages leave the reserve to removals',
    DATABASE,
    'source.writeInto(batch, isRefused)',
    'source.writeInto(batch, false)',
    REFUSED,
  ),
  fault('a tie whose messages wait keeps its settles', DATABASE, '!this.refused.has(tie) &&', '', REFUSED),
  fault('a piece stays until its last share is deleted', PIECES, 'if (count <= 0)', 'if (count <= 1)', {
    test: 'sim/shared-pieces.test.ts',
  }),
  fault('a share needs equal bytes', PIECES, '.equals(piece)) continue', ') continue', PIECE_MODEL),
  fault('a lost count is not zero', PIECES, '? 0 : Infinity', '? 0 : 0', PIECE_MODEL),
  fault('a repeated commit counts its shares once', PIECES, 'if (batch.isShared) return null;', '', PIECE_MODEL),
  fault(
    'a body file is rewritten only when it is half dead',
    'storage/reclaim/reclaimer.ts',
    'usual: 1 / 2',
    'usual: 1 / 64',
    { test: 'storage/bodies/rewritten-backlogs.test.ts' },
  ),
  fault(
    'half dead records are rewritten',
    'storage/messages/chain.ts',
    'return deadBytes > 2 *',
    'return deadBytes > Infinity *',
    { test: 'storage/messages/backlog.test.ts' },
  ),
  fault('a purge keeps the count of a rewritten record', 'storage/messages/chain.ts', '|| wasTouched', '', {
    test: 'storage/messages/backlog.test.ts',
  }),
];
