/** The steps of a start that create the core of a node. `node.ts` has their order. */

import { randomBytes } from 'node:crypto';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { PAUSES_TICK_MS } from '../../cluster/time/pauses.ts';
import { RunningTime, TIME_TICK_MS } from '../../cluster/time/running-time.ts';
import { setNodeImmediate } from '../../cluster/transport/stranger.ts';
import { CacheBudget } from '../../proto/base/collections/cache-budget.ts';
import { pooledRandom } from '../../proto/base/random/random-pool.ts';
import { errorText } from '../../proto/base/text/error-text.ts';
import { queueText } from '../../proto/base/text/resource-text.ts';
import { TurnQueue } from '../../proto/base/time/turn-queue.ts';
import type { BackendRegistry } from '../access/backends/registry.ts';
import { InternalPermissions } from '../access/internal-permissions.ts';
import { openAccess } from '../access/open-access.ts';
import type { NodeParts } from '../admin/node-parts.ts';
import type { AdminEndpoint } from '../admin/service/admin-endpoint.ts';
import { HeapLimit } from '../alarms/heap-limit.ts';
import { HEAP_SHARE_MAX, memoryLimits } from '../alarms/memory-monitor.ts';
import { MetadataWarnings } from '../alarms/metadata-warnings.ts';
import { NodeAlarms } from '../alarms/node-alarms.ts';
import { watchPeerAlarms } from '../alarms/peer-alarm-watch.ts';
import { SCRUB_TICK_MS, Scrubber } from '../alarms/scrubber.ts';
import { totalMemoryBytes } from '../alarms/total-memory.ts';
import { UserWarnings } from '../alarms/user-warnings.ts';
import { Warnings } from '../alarms/warnings.ts';
import { BrokerClock } from '../base/broker-clock.ts';
import { referencedTimers } from '../base/repeaters.ts';
import type { Stops } from '../base/stops.ts';
import { SystemTimers } from '../base/timers.ts';
import { limitsOf } from '../broker/base/limits.ts';
import { Broker } from '../broker/broker.ts';
import type { ExchangeTypes } from '../broker/exchange/registry.ts';
import { createQueue, type QueueFactory } from '../broker/queue/registry.ts';
import type { Basics } from '../config/basics.ts';
import { inCategory } from '../logging/category.ts';
import { NodeTls } from '../network/tls/node-tls.ts';
import { nameOf, openStores, type StoreOptions } from '../stores/stores.ts';
import type { joinAgreement } from './agreement.ts';
import type { BootDefinitions } from './boot-definitions.ts';
import { isUserRequired, restoreAdministrator } from './founding.ts';
import { stampOf } from './stamp-settings.ts';

type Stored = Basics & Awaited<ReturnType<typeof openData>>;
type Agreed = Stored & Awaited<ReturnType<typeof joinAgreement>>;
type Loaded = Agreed & Awaited<ReturnType<typeof loadBroker>>;

interface DataOptions extends Basics, StoreOptions {
  readonly hostName: string;
  readonly adminEndpoint: AdminEndpoint | null;
}

/** Opens the data directory, which also determines the name of the node and its message time. */
export async function openData(options: DataOptions, stops: Stops) {
  const { config, clock, log, hostName, adminEndpoint } = options;
  const turn = new TurnQueue(setNodeImmediate);
  const warnings = new Warnings(log);
  const tls = stops.own(new NodeTls({ warnings, log, timers: new SystemTimers(), wallMs: () => clock.wallMs() }));
  adminEndpoint?.prepare(tls);
  const stores = await openStores(options, turn);
  stops.add(() => stores.close());
  const { name, warning } = nameOf(config.values, hostName, stores);
  if (warning !== null) log.warn(warning);
  if (adminEndpoint !== null) adminEndpoint.nodeName = name;
  const time = stops.own(new RunningTime(clock, stores.timeNotes));
  stops.add(referencedTimers.every(TIME_TICK_MS, () => time.tick()));
  const { pauses } = time.sharedClock;
  pauses.tick();
  stops.add(() => pauses.stop());
  stops.add(referencedTimers.every(PAUSES_TICK_MS, () => pauses.tick()));
  return { turn, warnings, tls, stores, name, nodeId: stores.nodeId, incarnation: stores.incarnation, time };
}

/** Creates the exchanges and queues of the metadata, and starts their replication and their timers. */
export async function loadBroker(
  node: Agreed,
  exchangeTypes: ExchangeTypes,
  stops: Stops,
  queueFactory: QueueFactory = createQueue,
) {
  const { config, clock, log, turn, name, nodeId, incarnation, metadata, policies, placement, remote } = node;
  const { values } = config;
  const caches = new CacheBudget();
  const [linked, stored] = [node.pieces, node.stores.messages.pieces];
  linked?.follow(caches);
  if (linked && stored) stored.identify = (piece) => linked.pieceOf(piece, piece.length);
  const permissions = new InternalPermissions(metadata.view, (text) => log.info(text), caches);
  metadata.subscribe(permissions);
  const brokerClock = new BrokerClock(clock);
  const heapBytes = new HeapLimit().bytes(0);
  const broker = new Broker({
    clock,
    messageTime: node.time,
    turn,
    store: node.stores.messages,
    streams: node.stores.streams,
    metadata,
    policies,
    placement,
    exchangeTypes,
    createQueue: queueFactory,
    caches,
    nodeId,
    nodeName: name,
    incarnation,
    remote,
    nodeTimeoutMs: values.clusterNodeTimeoutMs,
    isLeaseCurrent: () => node.peers?.isLeaseCurrent() ?? true,
    minority: () => node.peers?.minority() ?? null,
    stamp: stampOf(values, name, () => clock.wallMs()),
    limits: limitsOf({
      windowBytesMax: values.queueWindowBytes,
      unwrittenBytesMax: values.queueUnwrittenBytes,
      alarmBytes: memoryLimits(values.memoryWatermark, totalMemoryBytes()).limitBytes,
      heapBytes,
      heapAlarmBytes: HEAP_SHARE_MAX * heapBytes,
      clientBytes: values.unfinishedContentBytes,
      messageBytesMax: values.maxMessageBytes,
    }),
    defaultQueueType: values.defaultQueueType,
    isRedeclarationRelaxed: values.isRedeclarationRelaxed,
    sessionExchange: values.sessionExchange,
    checksIndirectTopics: values.checksIndirectTopics,
    topicRights: permissions,
    onSuspensions: (text) =>
      text === null ? node.warnings.clear('suspended') : node.warnings.raise('suspended', text),
    channelsMax: values.nodeChannelsMax,
    nodeLimits: values,
    random: pooledRandom(randomBytes),
    wake: brokerClock.wake,
    onNote: (text) => log.info(text, inCategory('queue')),
    onError: (text) => log.error(text, inCategory('queue')),
  });
  for (const _ of broker.load()) await nextTurn();
  const metadataWarnings = new MetadataWarnings(metadata.view, exchangeTypes, node.warnings);
  metadata.subscribe(metadataWarnings);
  stops.add(exchangeTypes.subscribe((type) => metadataWarnings.checkAgain(type === null ? 'policies' : 'exchanges')));
  for (const _ of metadataWarnings.load()) await nextTurn();
  if (broker.leaderships !== null) node.replicate(broker.leaderships, broker.alarms);
  if (node.health !== null) watchPeerAlarms(node, node.health, broker.peerAlarms);
  stops.own(brokerClock).start(broker);
  stops.add(() => broker.meters.dropLog?.flush());
  return { broker, permissions };
}

/** Starts what protects the broker: alarms, the scrub and access control. */
export async function startGuards(node: Loaded, backends: BackendRegistry, stops: Stops) {
  const { config, clock, log, warnings, stores, metadata, peers, broker } = node;
  const { scrubIntervalHours, scrubBytesPerSecond } = config.values;
  const alarms = stops.own(await NodeAlarms.start(node, stores, broker));
  const scrubber = await Scrubber.open({
    dataDir: stores.dataDir,
    databases: stores.databases,
    streams: stores.kind === 'disc' ? stores.streams : null,
    intervalMs: scrubIntervalHours * 3_600_000,
    bytesPerSecond: scrubBytesPerSecond,
    warnings,
    log,
    wallMs: () => clock.wallMs(),
    nameOf: (queueId) => {
      const queue = [...metadata.view.rows('queues')].find(({ id }) => id === queueId);
      return queue === undefined ? null : queueText(queue);
    },
    repair: (queueId, text) => peers?.replicas.repair(queueId, text),
  });
  stops.own(scrubber);
  stops.add(referencedTimers.every(SCRUB_TICK_MS, () => void scrubber.tick()));
  const access = stops.own(await openAccess(node, backends));
  return { alarms, scrubber, access };
}

/** Completes and checks the users that the default settings and the imported definitions have created. */
export async function checkUsers({ config, log, warnings, metadata }: NodeParts, definitions: BootDefinitions) {
  const { defaultUser: user, defaultPass: password, isGuestRemote, loopbackUsers } = config.values;
  // A fault: the cluster accepts no changes. The next start tries again.
  await restoreAdministrator(config, metadata).catch((error: unknown) =>
    log.warn(`there is no administrator, and user '${user}' could not be created: ${errorText(error)}`),
  );
  const login = { user, password, isRemote: !loopbackUsers.includes(user) };
  const replacements = isUserRequired(config) ? [] : definitions.users;
  const userWarnings = new UserWarnings(metadata.view, warnings, login, replacements);
  metadata.subscribe(userWarnings);
  await userWarnings.check();
  // The Docker image lets guest in from other hosts by default.
  if (isGuestRemote && metadata.view.get('users', 'guest') !== null) {
    log.warn('the user guest can log in from other hosts; in production, delete it or set loopback_users.guest = true');
  }
}
