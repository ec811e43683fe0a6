/**
 * The options and the result of starting a node. They are shared by the
 * process (`main`), the embedding program (`index`) and the wiring (`node`).
 */
import type { Clock } from '../../proto/base/clock.ts';
import type { KeyValueDatabase } from '../../storage/database/key-value.ts';
import type { AdminEndpoint } from '../admin/admin-endpoint.ts';
import type { BrokerOperations } from '../admin/operations.ts';
import type { AlarmSetter } from '../alarms/alarm-setter.ts';
import type { QueueFactory } from '../broker/queue/registry.ts';
import type { ResolvedConfig } from '../config/config.ts';
import type { Log } from '../logging/log.ts';
import type { RecentLog } from '../logging/recent-log.ts';
import type { Plugins } from '../plugin-host/plugins.ts';

/** Additional options for Warren's own tests. */
export interface NodeTesting {
  /** Replaces the queue implementations of the registry, for example with wrappers that delay answers. */
  readonly createQueue?: QueueFactory;
  /** Wraps the database of the message store, to count calls or inject faults. */
  wrapDatabase?(database: KeyValueDatabase): KeyValueDatabase;
  /** Called when the node accepts clients. Lets a test control the node without a connection. */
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
  /** The short host name. The default node name is `rabbit@HOST`. */
  readonly hostName: string;
  /** The admin service of the process. With null, the node has none and does not load grpc-js for it. */
  readonly adminEndpoint: AdminEndpoint | null;
  /** Cancels a start that is waiting for other nodes. */
  readonly giveUp: AbortSignal | null;
  /** Configuration files that were read, for `status`. */
  readonly configFiles: readonly string[];
  readonly plugins: Plugins;
  /** Null outside tests. */
  readonly testing: NodeTesting | null;
  /** Called after a fatal fault of the disk or database. The node stops confirming, and its owner ends the process. */
  onFatal(error: Error): void;
}

/** The port of the first listener of each kind when the node started, or null. Names that end in `s` have TLS. */
export interface ClientPorts {
  readonly amqp: number | null;
  readonly amqps: number | null;
  /** HTTP publishing, without and with TLS. */
  readonly httpPublish: number | null;
  readonly httpsPublish: number | null;
  readonly mqtt: number | null;
  readonly mqtts: number | null;
  /** MQTT over WebSocket. */
  readonly webMqtt: number | null;
  readonly webMqtts: number | null;
  readonly stomp: number | null;
  readonly stomps: number | null;
  /** STOMP over WebSocket. */
  readonly webStomp: number | null;
  readonly webStomps: number | null;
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
  /** Resolves when all confirmed messages are on disk. A second call returns the same promise. */
  stop(): Promise<void>;
}
