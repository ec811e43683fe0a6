// The test files of `npm test -- --long`. They are listed here so that `npm test` takes less than five minutes on
// two cores. `.ci/run` runs both commands. Each feature of the broker must keep a test in `npm test`.
//
// An entry is a path below test/ without `.test.ts`. deploy/test.mjs fails if an entry has no file.

/** Files that run in both commands: with a sample of their cases in `npm test`. See test/support/case-count.ts. */
export const sampledTests = [
  'crash/kill',
  'crash/plug',
  'fuzz/parsers',
  'fuzz/sessions',
  'storage/database/damage',
  'storage/level-files/keys-out-of-order',
];

/** Files of `npm test` that need a process of their own, because they measure its heap or count its timers. */
export const isolatedTests = ['cli/grpc-link', 'plugins/stomp/failures/memory', 'storage/messages/backlog'];

/** Files that `npm test` leaves out. */
export const longTests = [
  // The conformance suite, repeated on other kinds of queues.
  'clustered/conformance',
  'conformance/stand-ins/late',
  'conformance/stand-ins/moved',

  // Many starts of a real process, full disks, and hundreds of megabytes of messages.
  'crash/backlog',
  'crash/damage',
  'crash/damaged-tables',
  'crash/disk-full',
  'crash/disk-full-consumers',
  'crash/lost-files',
  'crash/repaired',
  'crash/streams',
  'limits/backlog',
  'limits/large-messages',
  'limits/memory-alarm',
  'limits/misbehaving',
  'limits/slow-clients',
  'limits/unfinished-work',
  'storage/messages/kill',

  // Images, packages and benchmarks.
  'bench/bench',
  'deploy/debian',
  'deploy/help',
  'deploy/image',
  'deploy/npm-scripts',
  'pack/pack',
  'perf/perf',

  // Many lives of simulated clusters, and many walks through the model.
  'cluster/replication/planted',
  'cluster/replication/walks',
  'sim/brokers',
  'sim/failover',
  'sim/links',
  'sim/metadata',
  'sim/replication-lives',
  'sim/streams',
  'sim/tasks',

  // Sweeps through all routes, scripts or points of interruption, and the wait for the periodic check of certificates.
  'conformance/mqtt/scripts',
  'plugins/management/every-route',
  'plugins/mqtt/failures/interruptions',
  'plugins/stomp/failures/interruptions',
  'network/tls/grpc-tls',

  // Clusters of real processes.
  'alarms/blocked-joins',
  'cli/reach/processes',
  'clustered/administration',
  'clustered/certificate-warnings',
  'clustered/cluster',
  'clustered/credit',
  'clustered/damaged-replicas',
  'clustered/down-queues',
  'clustered/events-and-traces',
  'clustered/exchange-types',
  'clustered/logins',
  'clustered/lost-writes',
  'clustered/maintenance-mode',
  'clustered/management-objects',
  'clustered/members',
  'clustered/membership',
  'clustered/messages',
  'clustered/plugin-listener',
  'clustered/previews',
  'clustered/queues-that-end',
  'clustered/replicated',
  'clustered/scale-down',
  'clustered/sick-node',
  'clustered/starved',
  'clustered/stateful-exchanges',
  'clustered/streams',
  'clustered/stream-operations',
  'clustered/task-views',
  'clustered/web-sessions',
  'discovery/stateful-set',
  'fixtures/data-formats',
  'plugins/amqp10/operations',
  'plugins/delayed/cluster',
  'plugins/email/cluster',
  'plugins/email/outgoing',
  'plugins/http-consume/cluster',
  'plugins/http-publish/kill',
  'admin/explain/explain-cluster',
  'plugins/management/inspection/cluster',
  'plugins/mqtt/exactly-once/kill',
  'plugins/mqtt/failures/absent-node',
  'plugins/mqtt/operations',
  'plugins/mqtt/retained-cluster',
  'plugins/mqtt/session-cluster',
  'plugins/amqp10/messages/cluster',
  'plugins/amqp10/nodes/cluster',
  'plugins/shovel/kill',
  'plugins/stomp/cluster',
  'plugins/stomp/operations',
  'plugins/stream/cluster',
];
