/** What tasks need of their node. The simulator implements it too. */
import type { Socket } from 'node:net';
import type { MetadataClient } from '../../../cluster/metadata-client.ts';
import type { NodeParts } from '../../admin/node-parts.ts';
import type { Timers } from '../../base/timers.ts';
import type { Log, OutboundAddress } from '../../plugin-api/index.ts';
import type { Links } from '../links/links.ts';

export interface TaskContext
  extends Pick<NodeParts, 'name' | 'nodeId' | 'incarnation' | 'time' | 'broker' | 'questions'> {
  readonly metadata: MetadataClient;
  readonly log: Log;
  readonly timers: Timers;
  readonly nodeTimeoutMs: number;
  readonly maxMessageBytes: number;
  /** See `Liveness.isLeaseCurrent`. */
  isLeaseCurrent(): boolean;
  isDiskStalled(nodeId: string): boolean;
  /** Opens a connection that `signal` destroys. */
  connect(address: OutboundAddress, signal: AbortSignal): Promise<Socket>;
  links(): Promise<Links>;
}
