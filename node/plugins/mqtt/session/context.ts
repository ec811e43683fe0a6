/** The parts of a node that MQTT sessions use, and the helpers through which they change the metadata. */
import type { Command, CommandReply } from '../../../../cluster/metadata/commands.ts';
import { type MetadataClient, MetadataUnavailable } from '../../../../cluster/metadata-client.ts';
import type { MessageTime } from '../../../../proto/base/time/clock.ts';
import type { OpenAccess } from '../../../access/open-access.ts';
import type { PeerQuestions } from '../../../admin/peers/peer-questions.ts';
import { Refusal } from '../../../broker/base/refusal.ts';
import type { Broker } from '../../../broker/broker.ts';
import type { ConnectionLog } from '../../../network/front-end-context.ts';
import type { ClientHistory } from '../history.ts';
import type { TopicMapping } from '../mapping/topic-mapping.ts';
import type { RetainedStore } from '../retained/retained-store.ts';

export interface SessionsContext {
  readonly broker: Pick<Broker, 'clock' | 'connections' | 'openDeclaringSession' | 'topology'>;
  readonly access: Pick<OpenAccess, 'isDeleted'>;
  readonly metadata: MetadataClient;
  readonly nodeId: string;
  readonly incarnation: number;
  readonly time: MessageTime;
  /** Null on a single node. */
  readonly questions: Pick<PeerQuestions, 'ask' | 'serveAbout'> | null;
  readonly retained: Pick<RetainedStore, 'store'>;
  readonly mapping: TopicMapping;
  readonly exchange: string;
  readonly durableQueueType: 'classic' | 'quorum';
  /** The setting `mqtt.max_session_expiry_interval_seconds`. */
  readonly expirySecondsMax: number | null;
  readonly history: ClientHistory;
  readonly log: ConnectionLog;
}

/** Maximum attempts of a change that conflicts with the changes of other nodes. */
export const ATTEMPTS_MAX = 10;

/** @throws Refusal unavailable if the metadata log accepts no changes */
export async function propose(
  { metadata }: Pick<SessionsContext, 'metadata'>,
  command: Command,
): Promise<CommandReply> {
  try {
    return await metadata.propose(command);
  } catch (error) {
    throw error instanceof MetadataUnavailable ? new Refusal('unavailable', error.message) : error;
  }
}

/** Waits for `work`, but at most `waitMs`. */
export async function waitAtMost(waitMs: number, work: Promise<unknown>): Promise<void> {
  let timer: NodeJS.Timeout | undefined;
  const timeout = new Promise((resolve) => (timer = setTimeout(resolve, waitMs)));
  await Promise.race([work, timeout]).finally(() => clearTimeout(timer));
}
