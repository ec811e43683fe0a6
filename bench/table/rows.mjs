// The rows of the table: the figures that it shows for each scenario.
import { brokerCpu, deliveries, less, more } from '../support/figures.mjs';

const thousandth = (name, unit, field) => less(name, unit, (run) => run[field] / 1000);
const megabytes = (name, field) => less(name, 'MB', (run) => (run[field] * 1024) / 1e6);
const delivery = (percentile) => thousandth(`delivery ${percentile}`, 'ms', `latency_${percentile}_us`);
const ping = [less('p50', 'us', 'latency_p50_us'), less('p99', 'us', 'latency_p99_us')];
const rates = ['A', 'B', 'C', 'D', 'E', 'F', 'G', 'X1', 'X2', 'X3', 'X4'];

export const figuresByScenario = {
  ...Object.fromEntries(rates.map((key) => [key, [deliveries]])),
  H: [
    more('fill', '/s', 'fill_per_s'),
    more('drain', '/s', 'drain_per_s'),
    megabytes('RSS with the backlog', 'backlog_rss_kib'),
    megabytes('RssAnon with the backlog', 'backlog_anon_kib'),
    thousandth('serving again after kill -9', 's', 'kill_restart_ms'),
    thousandth('serving again after a clean stop', 's', 'clean_restart_ms'),
    megabytes('RSS after the restart', 'restarted_rss_kib'),
  ],
  I: [
    less('RSS per connection', 'KiB', 'rss_per_connection_kib'),
    less('RssAnon per connection', 'KiB', 'anon_per_connection_kib'),
    more('connects', '/s', 'connects_per_s'),
  ],
  J1k: [delivery('p50'), delivery('p99')],
  J10k: [delivery('p50'), delivery('p99'), thousandth('confirm p99', 'ms', 'confirm_p99_us')],
  P: ping,
  Pd: ping,
  K: [more('cycles', '/s', 'cycles_per_s')],
  L: [
    thousandth('to serving', 's', 'start_ms'),
    megabytes('idle RSS', 'idle_rss_kib'),
    megabytes('idle RssAnon', 'idle_anon_kib'),
  ],
  N1: [deliveries],
  N2: [delivery('p99'), brokerCpu],
  N3: [more('bodies', 'MB/s', 'mb_per_s'), thousandth('ping p99 of another connection', 'ms', 'ping_p99_us')],
  N4: [
    less('declared in', 's', 'declare_s'),
    megabytes('RSS', 'declared_rss_kib'),
    megabytes('RssAnon', 'declared_anon_kib'),
    thousandth('restart', 's', 'restart_ms'),
  ],
};
