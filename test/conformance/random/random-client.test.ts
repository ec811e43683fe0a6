/**
 * Runs random sequences of client operations over real sockets, and checks them with a ledger. A failure prints the
 * shortest sequence found and the seed for `WARREN_RANDOM_SEED`.
 *
 * The test is skipped on RabbitMQ, whose quorum queues mark undelivered messages as redelivered when a no-ack consumer
 * is cancelled.
 */
import { after, test } from 'node:test';
import * as fc from 'fast-check';
import { startBroker } from '../../support/broker/broker.ts';
import { type Operation, operations } from './operations.ts';
import { RandomClient } from './random-client.ts';

const RUNS = Number(process.env['WARREN_RANDOM_RUNS'] ?? 25);
const SEED = Number(process.env['WARREN_RANDOM_SEED'] ?? 20_261_120);
/** Time limit for shrinking a failing sequence. */
const SHRINK_WITHIN_MS = 30_000;

const broker = await startBroker({ isDurable: true });
after(() => broker.stop());

const skip = broker.kind === 'rabbit';

test('random operations cause no loss, unmarked duplicates, reordering or wrong counts', {
  skip,
}, async () => {
  let endsAt = Number.POSITIVE_INFINITY;
  const keepsItsPromises = async (sequence: readonly Operation[]): Promise<void> => {
    if (performance.now() > endsAt) return; // stop shrinking
    try {
      await RandomClient.run(broker, sequence);
    } catch (error) {
      endsAt = Math.min(endsAt, performance.now() + SHRINK_WITHIN_MS);
      throw error;
    }
  };
  await fc.assert(fc.property(operations, keepsItsPromises), { seed: SEED, numRuns: RUNS });
});
