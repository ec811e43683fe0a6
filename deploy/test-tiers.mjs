// The test files of `npm test -- --long`. They are listed here so that `npm test` takes less than five minutes on
// two cores. Each feature of the broker must keep a test in `npm test`. `.ci/run` also runs the long tests with
// `--sample`, and `.ci/nightly` runs them with all files and cases.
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

/** Long files that `--sample` leaves out. Each repeats a kind of check of which `.ci/run` has another form. */
export const nightlyTests = [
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
  'clustered/starved',
  'perf/perf',
  'sim/replication-lives',
  'sim/brokers',
  'sim/streams',
  'sim/tasks',

  // The pages in detail. Kept: ui/every-page, which opens all of them, and the pages of nodes and queues.
  'ui/admin',
  'ui/all-protocols',
  'ui/clients',
  'ui/demo',
  'ui/examples',
  'ui/exchanges',
  'ui/frame',
  'ui/large-lists',
  'ui/links',
  'ui/messages',
  'ui/rabbitmq-ui',
  'ui/streams',

  // Deployments. Kept: upgrade/rolling-upgrade, and the life of the StatefulSet, which builds the image and scales it.
  'upgrade/middle-releases',
  'upgrade/bridged-migration',
  'clients-apt/provisioning',
  'deploy/image',
  'deploy/help',
  'clustered/scale-down',
  'discovery/stateful-set',
  'clustered/lost-disks',

  // What operators see while a node is down. Kept: clustered/administration, management-objects, mqtt/operations.
  'clustered/certificate-warnings',
  'clustered/events-and-traces',
  'clustered/logins',
  'clustered/messages',
  'clustered/stream-operations',
  'clustered/metrics',
  'clustered/previews',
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
  'crash/disk-full-start',
  'crash/lost-files',
  'crash/streams',
  'host/process',
  'limits/container',
  'limits/descriptors',
  'limits/memory-alarm',
  'limits/slow-clients',
  'logging/process',
  'plugin-host/running-node',
  'storage/messages/kill',

  // Images, packages and benchmarks.
  'bench/bench',
  'deploy/debian',
  'deploy/npm-scripts',
  'pack/pack',

  // Many lives of simulated clusters, and many walks through the model.
  'cluster/replication/planted',
  'cluster/replication/walks',
  'sim/clocks',
  'sim/failover',
  'sim/joining',
  'sim/links',
  'sim/metadata',
  'sim/older-copies',

  // Sweeps through all routes, scripts or points of interruption, and the wait for the periodic check of certificates.
  'cli/tools/every-command',
  'conformance/amqp091/large-bodies',
  'conformance/mqtt/scripts',
  'conformance/random/random-client',
  'plugins/management/every-route',
  'plugins/migration/streams',
  'plugins/mqtt/failures/interruptions',
  'plugins/stomp/failures/interruptions',
  'network/tls/grpc-tls',

  // Clusters of real processes.
  'alarms/blocked-joins',
  'cli/reach/processes',
  'clustered/administration',
  'clustered/alarms',
  'clustered/cluster',
  'clustered/credit',
  'clustered/damaged-replicas',
  'clustered/down-queues',
  'clustered/lost-volumes',
  'clustered/lost-writes',
  'clustered/maintenance-mode',
  'clustered/management-objects',
  'clustered/members',
  'clustered/membership',
  'clustered/queues-that-end',
  'clustered/replicated',
  'clustered/sick-node',
  'clustered/streams',
  'clustered/stream-loss',
  'discovery/orders',
  'fixtures/data-formats',
  'plugins/email/outgoing',
  'plugins/http-publish/kill',
  'admin/explain/explain-cluster',
  'plugins/mqtt/exactly-once/kill',
  'plugins/mqtt/operations',
  'plugins/stomp/cluster',
  'plugins/stream/cluster',
];
