/**
 * Sends and checks the heartbeats of one connection.
 *
 * A heartbeat is sent if nothing was sent for half the interval. The client is considered dead after two consecutive
 * checks without input, which takes two to three intervals (behaviour 42). Checks do not count while the broker has
 * paused the connection.
 */
import { every, type TimerHandle } from '../../base/timers.ts';
import type { Connection } from './connection.ts';

/** Consecutive checks without input after which the client is considered dead. */
const SILENT_CHECKS_MAX = 2;

/** Starts the heartbeats at the negotiated interval, which must not be 0. */
export function startHeartbeats(connection: Connection): TimerHandle {
  const { outbox, counters, heartbeatSeconds, timers } = connection;
  let { writtenBytes } = outbox;
  let receivedBytes = -1;
  let silentChecks = 0;
  const sending = every(timers, heartbeatSeconds * 500, () => {
    if (outbox.writtenBytes === writtenBytes) connection.sendHeartbeat();
    writtenBytes = outbox.writtenBytes;
  });
  const check = (): void => {
    checking = timers.after(heartbeatSeconds * 1000, check);
    silentChecks = counters.receivedBytes === receivedBytes && connection.isReading ? silentChecks + 1 : 0;
    receivedBytes = counters.receivedBytes;
    if (silentChecks >= SILENT_CHECKS_MAX)
      connection.drop(`missed heartbeats from client, timeout: ${heartbeatSeconds} s`);
  };
  let checking = timers.after(heartbeatSeconds * 1000, check);
  return {
    cancel() {
      sending.cancel();
      checking.cancel();
    },
  };
}
