/** The parts of a node from which `explain` collects its facts. */
import type { MetadataView } from '../../../cluster/metadata-client.ts';
import type { Clock, MessageTime } from '../../../proto/base/time/clock.ts';
import type { PeerAlarms } from '../../broker/alarms/peer-alarms.ts';
import type { ConnectionRegistry } from '../../broker/front-end/front-end.ts';
import type { Topology } from '../../broker/topology/topology.ts';
import type { FeatureOperations } from '../feature-operations.ts';
import type { ObjectOperations } from '../objects/object-operations.ts';
import type { PolicyNames } from '../objects/policy-names.ts';
import type { ReplicaRows } from '../objects/replica-rows.ts';
import type { ClusterOperations } from '../peers/cluster-operations.ts';
import type { PeerQuestions } from '../peers/peer-questions.ts';
import type { LocalRows } from '../table.ts';
import type { TaskOperations } from '../task-operations.ts';

export interface ExplainParts {
  readonly nodeId: string;
  readonly nodeName: string;
  readonly view: MetadataView;
  readonly topology: Pick<Topology, 'vhosts' | 'exchangeTypes'>;
  readonly connections: ConnectionRegistry;
  readonly peerAlarms: Pick<PeerAlarms, 'roomWaits'>;
  readonly rows: LocalRows;
  readonly policies: PolicyNames;
  /** Null: this node is alone. */
  readonly replicas: ReplicaRows | null;
  readonly peers: PeerQuestions | null;
  readonly cluster: Pick<ClusterOperations, 'status'>;
  readonly features: Pick<FeatureOperations, 'obstacles'>;
  readonly objects: Pick<ObjectOperations, 'survey'>;
  readonly tasks: TaskOperations['list'];
  readonly clock: Clock;
  readonly time: MessageTime;
  /** Returns the exchange of MQTT's topics, or null if this node has no listener for MQTT. */
  mqttExchange(): string | null;
  /** The setting `cluster.start_command`. */
  readonly startCommand: string;
}
