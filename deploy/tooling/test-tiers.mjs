// The test files of `npm test -- --long`. They are listed here so that `npm test` takes less than five minutes on
// two cores. Each feature of the broker must keep a test in `npm test`. `.ci/run` also runs the long tests with
// `--sample`, and `.ci/nightly` runs them with all files and cases.
//
// An entry is a path below test/ without `.test.ts`. test.mjs fails if an entry has no file.

/** Files that run in both commands: with a sample of their cases in `npm test`. See test/support/case-count.ts. */
export const sampledTests = [
  'admin/backup/round-trip',
  'crash/kill',
  'crash/plug',
  'deploy/entry-point',
  'fuzz/parsers',
  'fuzz/sessions',
  'sim/jobs',
  'sim/lone-leaders',
  'storage/database/damage',
];

/** Files of `npm test` that need a process of their own, because they measure its heap or count its timers. */
export const isolatedTests = ['cli/grpc-link', 'plugins/stomp/failures/memory', 'storage/messages/backlog'];

/** Long files that `--sample` leaves out. Each repeats a kind of check of which `.ci/run` has another form. */
export const nightlyTests = [
  'admin/backup/oversized',
  'admin/backup/uncertain',
  'bench/scripts',
  // The conformance suite on other queues. Kept: clustered/conformance.
  'conformance/stand-ins/late',
  'conformance/stand-ins/moved',

  // Large loads and many starts. Kept: other files of the same folders, and the part `simulation`.
  'limits/backlog',
  'limits/large-messages',
  'limits/misbehaving',
  'crash/disk-full',
  'crash/repaired',
  'limits/unfinished-work',
  'storage/reclaim/reclaim',
  'crash/damaged-tables',
  'crash/disk-full-start',
  'crash/lost-files',
  'limits/slow-clients',
  'limits/alarm-and-promises',
  'storage/level-files/keys-out-of-order',
  'clustered/starved',
  'perf/perf',
  'sim/replication-lives',
  'sim/brokers',
  'sim/streams',
  'sim/tasks',
  'sim/clocks',

  // The pages in detail. Kept: ui/every-page, which opens all of them, the login, and the pages of queues.
  'ui/admin',
  'ui/all-protocols',
  'ui/clients',
  'ui/demo',
  'ui/examples',
  'ui/exchanges',
  'ui/frame',
  'ui/guidance',
  'ui/large-lists',
  'ui/links',
  'ui/messages',
  'ui/nodes',
  'ui/rabbitmq-ui',
  'ui/streams',

  // Deployments. Kept: upgrade/rolling-upgrade, clients-apt/migration, and the life of the StatefulSet, which imitates the
  // image, drains its nodes and scales it.
  'upgrade/middle-releases',
  'upgrade/bridged-migration',
  'upgrade/single-node',
  'upgrade/stored-returns',
  'clients-apt/provisioning',
  'clients-apt/migration-applications',
  'clients-apt/migration-evidence',
  'clients-apt/oslo-messaging',
  'clients-apt/held-messages',
  'clients-apt/work-queue-recipes',
  'deploy/help',
  'pack/git-install',
  'clustered/scale-down',
  'discovery/stateful-set',
  'clustered/lost-disks',
  'clustered/lost-volumes',
  'clustered/maintenance-mode',
  'clustered/membership',
  'clustered/zones',
  'clustered/migration-spread',

  // Clusters that lose nodes or data. Kept: clustered/replicated, streams and alarms, crash/damage, sim/lying-disks,
  // mqtt/exactly-once/kill, and the part `faults`.
  'alarms/blocked-joins',
  'clustered/cluster',
  'clustered/damaged-replicas',
  'clustered/down-queues',
  'clustered/lost-writes',
  'clustered/second-copy',
  'clustered/stream-loss',
  'clustered/transient-queues',
  'plugins/http-publish/kill',

  // Real processes. Kept: host/process, pack/pack, fixtures/data-formats, and the same features inside the test process.
  'clients/amqplib-tutorial',
  'deploy/rabbitmq-server',
  'fixtures/unusable-definitions',
  'logging/process',
  'perf/process',
  'plugin-host/running-node',

  // Kept: the part `other-node` runs these files.
  'admin/service/admin-floods',
  'amqp091/announced-sizes',
  'amqp091/streams',
  'host/young-generation',
  'network/tls/revocation',

  // What operators see while a node is down. Kept: clustered/administration, management-objects, mqtt/operations.
  'clustered/certificate-warnings',
  'clustered/events-and-traces',
  'clustered/logins',
  'clustered/messages',
  'clustered/stream-operations',
  'clustered/metrics',
  'clustered/held-messages',
  'clustered/previews',
  'clustered/quorum-behaviour',
  'clustered/task-views',
  'clustered/web-sessions',
  'plugins/amqp10/operations',
  'plugins/management/inspection/cluster',
  'plugins/stomp/operations',

  // Plugins while a node is killed. Kept: the other clusters of each protocol, and clients-apt/integrations.
  'clustered/exchange-types',
  'clustered/plugin-listener',
  'clustered/stateful-exchanges',
  'plugins/delayed/cluster',
  'plugins/federation/cluster',
  'plugins/http-consume/cluster',
  'plugins/mqtt/failures/absent-node',
  'plugins/amqp10/messages/cluster',
  'plugins/amqp10/nodes/cluster',
  'plugins/email/cluster',
  'plugins/mqtt/delivery-cluster',
  'plugins/mqtt/retained-cluster',
  'plugins/mqtt/session-cluster',
  'plugins/shovel/kill',
];

/** Files that `npm test` leaves out. They start in this order, so the slowest come first. */
export const longTests = [
  // The conformance suite, repeated on a cluster.
  'clustered/conformance',

  // Many starts of a real process, full disks, and hundreds of megabytes of messages.
  'crash/backlog',
  'crash/damage',
  'crash/disk-full-consumers',
  'crash/streams',
  'host/process',
  'limits/container',
  'limits/descriptors',
  'limits/memory-alarm',
  'storage/messages/kill',

  // Images, packages and benchmarks.
  'bench/bench',
  'deploy/debian',
  'deploy/npm-scripts',
  'deploy/probe',
  'pack/pack',

  // Many lives of simulated clusters, and many walks through the model.
  'cluster/replication/planted',
  'cluster/replication/walks',
  'sim/failover',
  'sim/joining',
  'sim/links',
  'sim/metadata',
  'sim/older-copies',
  'sim/second-copy',
  'sim/silences',

  // Sweeps through all routes, scripts or points of interruption, and the wait for the periodic check of certificates.
  'cli/tools/every-command',
  'conformance/amqp091/large-bodies',
  'conformance/mqtt/scripts',
  'conformance/random/random-client',
  'plugins/management/every-route',
  'plugins/migration/one-broker',
  'plugins/migration/nodes',
  'plugins/migration/streams',
  'plugins/mqtt/failures/interruptions',
  'plugins/stomp/failures/interruptions',
  'network/tls/grpc-tls',

  // Clusters of real processes.
  'cli/reach/processes',
  'clustered/administration',
  'clustered/alarms',
  'clustered/backup',
  'clustered/credit',
  'clustered/management-objects',
  'clustered/members',
  'clustered/paused-node',
  'clustered/queues-that-end',
  'clustered/replicated',
  'clustered/sick-node',
  'clustered/streams',
  'discovery/orders',
  'fixtures/data-formats',
  'plugins/email/outgoing',
  'admin/explain/explain-cluster',
  'plugins/mqtt/exactly-once/kill',
  'plugins/mqtt/operations',
  'plugins/stomp/cluster',
  'plugins/stream/cluster',

  // Details of features that have other files in `npm test`.
  'plugins/mqtt/retained',
  'plugins/mqtt/delivery',
  'plugins/mqtt/session',
  'plugins/mqtt/session-subscriptions',
  'plugins/mqtt/listeners',
  'plugin-host/listener',
  'plugin-host/links/blocked',
  'plugin-host/uncaught',
  'plugins/migration/relay-amqp',
  'plugins/influxdb/exchange',
  'wiring/boot-definitions',
  'plugins/management/administration/access',
  'plugins/management/administration/previews',
  'plugins/management/objects/lists',
  'plugins/stream/limits',
  'plugins/shovel/operating',
  'plugins/federation/queues',
  'access/api-logins',
  'access/planted-secrets',
  'deploy/build',
  'deploy/ci-parts',
  'deploy/release',
  'deploy/test-runner',
  'sim/lying-disks',
  'admin/backup/moving',
  'admin/declared/declared-operations',
  'plugins/stomp/waiting-input',
  'plugins/http-publish/waiting',
  'plugins/stateful/crashes',
  'plugin-host/policy-keys',
  'plugins/stomp/listeners',
  'network/time-limits',
  'config/load-files',
  'logging/message-bodies',
  'access/authors',
  'cluster/transport/peer-lossy',
];
