/**
 * What a node is started with and what it gives back: the contract between the
 * process (`main`), the embedding program (`index`) and the wiring (`node`).
 */
import type { Clock } from '../proto/base/clock.ts';
import type { KeyValueDatabase } from '../storage/database/key-value.ts';
import type { AdminEndpoint } from './admin/admin-endpoint.ts';
import type { RecentLog } from './admin/inspection/recent-log.ts';
import type { BrokerOperations } from './admin/operations.ts';
import type { AlarmSetter } from './alarms/alarm-setter.ts';
import type { QueueFactory } from './broker/queue/registry.ts';
import type { ResolvedConfig } from './config/config.ts';
import type { Log } from './log.ts';
import type { Plugins } from './plugins/plugins.ts';

/** What tests ask of a node beside what everybody may. */
export interface NodeTesting {
  /** Other live queues than those of the registry: stand-ins between clients and queues. */
  readonly createQueue?: QueueFactory;
  /** Puts something between the message store and its database: counts, faults. */
  wrapDatabase?(database: KeyValueDatabase): KeyValueDatabase;
  /** Called once the node serves: what an operator could do, without a connection. */
  onOperable?(operable: Operable): void;
}

export interface Operable {
  readonly admin: BrokerOperations;
  readonly alarms: AlarmSetter;
}

export interface NodeOptions {
  readonly config: ResolvedConfig;
  readonly clock: Clock;
  readonly log: Log;
  /** Has the latest lines of `log`. */
  readonly recentLog: RecentLog;
  /** The outputs of `log`, for `status`. */
  readonly logFiles: readonly string[];
  /** This machine's name, short: the default node name is rabbit@ and this. */
  readonly hostName: string;
  /** By which operators reach this node and its process; null leaves the admin service (and grpc-js) out. */
  readonly adminEndpoint: AdminEndpoint | null;
  /** Aborted: a start that waits for other nodes is given up. */
  readonly giveUp: AbortSignal | null;
  /** Configuration files that were read, for `status`. */
  readonly configFiles: readonly string[];
  readonly plugins: Plugins;
  /** Null outside tests. */
  readonly testing: NodeTesting | null;
  /** The node cannot go on (disk, database). Nothing more is confirmed; the owner ends the process. */
  onFatal(error: Error): void;
}

/** The first listener of each kind at the start of the node, or null. Names that end in `s` have TLS. */
export interface ClientPorts {
  readonly amqp: number | null;
  readonly amqps: number | null;
  readonly mqtt: number | null;
  readonly mqtts: number | null;
  /** MQTT over WebSocket. */
  readonly webMqtt: number | null;
  readonly webMqtts: number | null;
}

export interface NodePorts extends ClientPorts {
  readonly admin: number | null;
  /** The management API over HTTP. */
  readonly management: number | null;
  /** The Prometheus endpoints over HTTP. */
  readonly prometheus: number | null;
}

/** What `WarrenNode.start` resolves to, once clients can connect. */
export interface RunningNode {
  /** name@host. */
  readonly name: string;
  readonly ports: NodePorts;
  /** Null without an admin service, or when the cookie came from the environment. */
  readonly cookieFile: string | null;
  /** Everything confirmed is on disk when it resolves. A second call gives the same promise. */
  stop(): Promise<void>;
}

/** A fault at the start that the operator can do something about; the text says what. */
export class StartError extends Error {
  constructor(reason: string, cause: unknown = null) {
    super(reason, { cause });
    this.name = 'StartError';
  }
}
