/** The parts of the node that consuming over HTTP uses. */

import type { MetadataView } from '../../../cluster/metadata-client.ts';
import type { PeerQuestions } from '../../admin/peers/peer-questions.ts';
import type { Timers } from '../../base/timers.ts';
import type { Broker } from '../../broker/broker.ts';
import type { NodeConfig } from '../../config/config.ts';
import type { Log } from '../../plugin-api/log.ts';
import type { HttpConsumeSettings } from './settings.ts';

/** The field `about` of the questions between nodes. */
export const QUESTION_SUBJECT = 'http-consume';

export interface ConsumeContext {
  readonly nodeId: string;
  readonly values: NodeConfig & HttpConsumeSettings;
  readonly broker: Broker;
  readonly view: MetadataView;
  /** Null on a single node. */
  readonly questions: Pick<PeerQuestions, 'ask'> | null;
  readonly timers: Timers;
  readonly log: Log;
  /** False in maintenance mode, and while the listeners are suspended. */
  isListening(): boolean;
}
