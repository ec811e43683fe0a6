/** The counters of login attempts and waiting clients, and the state of the login servers. Source of the first names: RabbitMQ 3.13.7. */
import type { AttemptCounts } from '../../../access/login-attempts.ts';
import { counter, gauge } from '../../../base/metric.ts';
import type { Labels, Metric } from '../../../plugin-api/metric.ts';
import type { MetricSources } from '../sources.ts';

/**
 * Zero counts to report before the first login. Prometheus sees the first failures as an increase only if the series
 * already exists.
 */
const NO_ATTEMPTS: AttemptCounts = { protocol: 'amqp091', succeeded: 0, failed: 0 };

export function loginMetrics({ operations, frontEnds }: MetricSources): Metric[] {
  const { queuedCount, overflowCount } = frontEnds.context.handshakes;
  const { byProtocol } = operations.logins.attempts();
  const hasAmqp = byProtocol.some(({ protocol }) => protocol === NO_ATTEMPTS.protocol);
  const rows = hasAmqp ? byProtocol : [NO_ATTEMPTS, ...byProtocol];
  const servers = operations.logins
    .servers()
    .flatMap(({ name, isUp }) => (isUp === null ? [] : [{ labels: { server: name }, value: Number(isUp) }]));
  return [
    ...attemptMetrics('rabbitmq_auth_attempts', rows, ({ protocol }) => ({ protocol })),
    gauge('warren_login_server_up', 'Whether the login server has answered the latest request of this node', servers),
    gauge('warren_waiting_connections', 'Accepted connections that wait for their handshake or session', queuedCount),
    counter('warren_waiting_connections_dropped_total', 'Waiting connections closed at their limit', overflowCount),
  ];
}

/** Returns the login counters by source. They have no samples unless `track_auth_attempt_source` is set. */
export function loginSourceMetrics({ operations }: MetricSources): Metric[] {
  const { bySource } = operations.logins.attempts();
  return attemptMetrics('rabbitmq_auth_attempts_detailed', bySource, ({ address, user, protocol }) => ({
    remote_address: address,
    username: user,
    protocol,
  }));
}

function attemptMetrics<Row extends AttemptCounts>(
  prefix: string,
  rows: readonly Row[],
  labelsOf: (row: Row) => Labels,
): Metric[] {
  const total = (suffix: string, help: string, count: (row: Row) => number): Metric => {
    const samples = rows.map((row) => ({ labels: labelsOf(row), value: count(row) }));
    return counter(prefix + suffix, help, samples);
  };
  return [
    total('_total', 'Login attempts', ({ succeeded, failed }) => succeeded + failed),
    total('_succeeded_total', 'Accepted logins', ({ succeeded }) => succeeded),
    total('_failed_total', 'Refused logins', ({ failed }) => failed),
  ];
}
