/** What a node reports about itself. Types only; `node/wiring/node-operations.ts` computes it. */
import type { NodeTags } from '../../cluster/metadata/definitions.ts';
import type { NodeFault } from '../alarms/warnings.ts';
import type { ResolvedConfig } from '../config/config.ts';
import type { DescriptorStatus } from '../network/accept/room-watch.ts';
import type { ListenerStatus } from '../network/listener-status.ts';

export interface NodeStatus extends DescriptorStatus {
  readonly pid: number;
  readonly os: string;
  readonly uptimeSeconds: number;
  readonly nodeName: string;
  readonly rabbitmqVersion: string;
  readonly warrenVersion: string;
  readonly runtime: string;
  readonly dataDirectory: string;
  readonly configFiles: readonly string[];
  readonly logFiles: readonly string[];
  readonly alarms: readonly string[];
  /** Sentences for the operator; see `alarms/warnings`. */
  readonly warnings: readonly string[];
  readonly faults: readonly NodeFault[];
  readonly memoryUsedBytes: number;
  readonly memoryLimitBytes: number;
  readonly heapUsedBytes: number;
  readonly heapLimitBytes: number;
  /** -1 when unknown. */
  readonly diskFreeBytes: number;
  readonly diskLimitBytes: number;
  readonly connections: number;
  readonly queues: number;
  readonly vhosts: number;
  readonly listeners: readonly ListenerStatus[];
  readonly clusterName: string;
  readonly isDrained: boolean;
  /** Why clients should use another node, if this one is cut off from the majority. Otherwise empty. */
  readonly cutOff: string;
  readonly tags: NodeTags;
}

/** Whether the node takes further clients. It is cheap to compute, because probes ask without a login. */
export interface Admission {
  readonly isDrained: boolean;
  readonly cutOff: NodeStatus['cutOff'];
  /** True if a port for AMQP is open. */
  readonly acceptsAmqp: boolean;
  /** The sockets of clients, and whether they have reached `connection_max`. */
  readonly connections: number;
  readonly isFull: boolean;
}

export interface NodeOperations {
  readonly config: ResolvedConfig;
  readonly name: string;
  status(): NodeStatus;
  admission(): Admission;
}
