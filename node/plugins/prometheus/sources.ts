/** The parts of a node that metrics are read from. Metrics describe this node only; no other node is asked. */
import type { MetadataDriver } from '../../../cluster/drivers/metadata-driver.ts';
import type { BrokerOperations } from '../../admin/operations.ts';
import type { ClusterPeers } from '../../admin/peers/cluster-operations.ts';
import type { Scrubber } from '../../alarms/scrubber.ts';
import type { Broker } from '../../broker/broker.ts';
import type { NodeOptions } from '../../wiring/node-options.ts';
import type { NodeStores } from '../../stores/stores.ts';
import type { SpanCounts } from '../opentelemetry/span-exporter.ts';

export interface MetricSources {
  readonly options: Pick<NodeOptions, 'config' | 'log'>;
  readonly broker: Broker;
  readonly metadata: MetadataDriver;
  readonly stores: NodeStores;
  readonly scrubber: Scrubber;
  readonly operations: BrokerOperations;
  /** Null if this node is not in a cluster. */
  readonly peers: ClusterPeers | null;
  /** Null unless spans are exported. */
  readonly spans: SpanCounts | null;
}
