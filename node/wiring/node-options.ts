/**
 * The options and the result of starting a node. They are shared by the
 * process (`main`), the embedding program (`index`) and the wiring (`node`).
 */
import type { KeyValueDatabase } from '../../storage/database/key-value.ts';
import type { NodeParts } from '../admin/node-parts.ts';
import type { BrokerOperations } from '../admin/operations.ts';
import type { AdminEndpoint } from '../admin/service/admin-endpoint.ts';
import type { AlarmSetter } from '../alarms/alarm-setter.ts';
import type { Timers } from '../base/timers.ts';
import type { QueueFactory } from '../broker/queue/registry.ts';
import type { Basics } from '../config/basics.ts';
import type { NodeLog } from '../logging/node-log.ts';
import type { ListenerStatus } from '../network/listener-status.ts';
import type { Additions } from '../plugin-host/built-in.ts';
import type { Plugins } from '../plugin-host/plugins.ts';

/** Additional options for Warren's own tests. */
export interface NodeTesting {
  /** Replaces the queue implementations of the registry, for example with wrappers that delay answers. */
  readonly createQueue?: QueueFactory;
  /** Wraps the database of the message store, to count calls or inject faults. */
  wrapDatabase?(database: KeyValueDatabase): KeyValueDatabase;
  /** Replaces the timers that limit the start and the stop of plugins. */
  readonly pluginTimers?: Timers;
  /** Called when the node accepts clients. Lets a test control the node without a connection. */
  onOperable?(operable: Operable): void;
}

export interface Operable {
  readonly admin: BrokerOperations;
  readonly alarms: AlarmSetter;
  readonly added: Additions;
  readonly parts: NodeParts;
}

export interface MemberOptions extends Basics {
  /** The admin service of the process. With null, the node has none and does not load grpc-js for it. */
  readonly adminEndpoint: AdminEndpoint | null;
  /** Cancels a start that is waiting for other nodes. */
  readonly giveUp: AbortSignal | null;
  /** Called after a fatal fault of the disk or database. The node stops confirming, and its owner ends the process. */
  onFatal(error: Error): void;
}

export interface NodeOptions extends MemberOptions {
  readonly log: NodeLog;
  /** The short host name. The default node name is `rabbit@HOST`. */
  readonly hostName: string;
  /** Configuration files that were read, for `status`. */
  readonly configFiles: readonly string[];
  readonly plugins: Plugins;
  /** Null outside tests. */
  readonly testing: NodeTesting | null;
}

/** The port of the first listener of each kind when the node started, or null. Names that end in `s` have TLS. */
export interface NodePorts {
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
  /** The stream protocol. */
  readonly stream: number | null;
  readonly streams: number | null;
  /** AMQP 1.0 over WebSocket. */
  readonly webAmqp: number | null;
  readonly webAmqps: number | null;
  readonly admin: number | null;
  /** The management API over HTTP. */
  readonly management: number | null;
  /** The Prometheus endpoints over HTTP. */
  readonly prometheus: number | null;
}

export function portsOf(listeners: readonly ListenerStatus[], admin: number | null): NodePorts {
  const portOf = (wanted: string) => listeners.find(({ protocol }) => protocol === wanted)?.port ?? null;
  return {
    amqp: portOf('amqp'),
    amqps: portOf('amqp/ssl'),
    httpPublish: portOf('http/publish'),
    httpsPublish: portOf('https/publish'),
    mqtt: portOf('mqtt'),
    mqtts: portOf('mqtt/ssl'),
    webMqtt: portOf('http/web-mqtt'),
    webMqtts: portOf('https/web-mqtt'),
    stomp: portOf('stomp'),
    stomps: portOf('stomp/ssl'),
    webStomp: portOf('http/web-stomp'),
    webStomps: portOf('https/web-stomp'),
    stream: portOf('stream'),
    streams: portOf('stream/ssl'),
    webAmqp: portOf('http/web-amqp'),
    webAmqps: portOf('https/web-amqp'),
    admin,
    management: portOf('http') ?? portOf('https'),
    prometheus: portOf('http/prometheus') ?? portOf('https/prometheus'),
  };
}

/** A node to which clients can connect. */
export interface RunningNode {
  /** name@host. */
  readonly name: string;
  readonly ports: NodePorts;
  portOf(protocol: string): number | null;
  /** Null without an admin service, or when the cookie came from the environment. */
  readonly cookieFile: string | null;
  /** See `Broker.neededBytes`. */
  neededBytes(): number;
  /** Returns the free memory below the watermark. */
  roomBytes(): number;
  emptyCaches(): void;
  /** Resolves when all confirmed messages are on disk. */
  stop(): Promise<void>;
}
