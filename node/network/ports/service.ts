/** The interface of a protocol that has its own ports, such as MQTT. One service handles the clients of all of them. */

import type { MetadataClient } from '../../../cluster/metadata-client.ts';
import type { MessageTime } from '../../../proto/base/clock.ts';
import type { PeerQuestions } from '../../admin/peers/peer-questions.ts';
import type { Broker } from '../../broker/broker.ts';
import type { NodeConfig } from '../../config/config.ts';
import type { OnDemandRetained } from '../../plugins/mqtt/retained/on-demand.ts';
import type { Acceptor } from '../accept/acceptor.ts';
import type { ClientSocket } from '../client-socket.ts';
import type { FrontEndContext } from '../front-end-context.ts';

/** The parts of the node that a protocol needs for state that outlives its connections. */
export interface NodeServices {
  readonly broker: Broker;
  readonly metadata: MetadataClient;
  readonly nodeId: string;
  readonly incarnation: number;
  readonly time: MessageTime;
  /** Null on a single node. */
  readonly questions: PeerQuestions | null;
  readonly retained: OnDemandRetained;
}

export interface ServiceParts extends NodeServices {
  readonly context: FrontEndContext;
  readonly values: NodeConfig;
}

export interface ProtocolService {
  /**
   * Takes ownership of a socket from which nothing has been read. Must call `socket.listen` before it returns, and limit
   * the time until the login.
   */
  serve(socket: ClientSocket): void;
  /** Called when the node stops, after the connections have closed. */
  stop(): Promise<void> | void;
}

/** A protocol on top of HTTP, whose parser reads from the socket itself. */
export interface HttpService extends Pick<ProtocolService, 'stop'> {
  /** Must limit the time until the login. */
  readonly accept: Acceptor;
}

export type PortService = ProtocolService | HttpService;
