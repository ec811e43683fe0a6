/** The parts of a node that the operations on selected objects use. */
import type { MetadataClient } from '../../../cluster/metadata-client.ts';
import type { Broker } from '../../broker/broker.ts';
import type { PeerQuestions } from '../peers/peer-questions.ts';
import type { LocalTables } from '../table.ts';
import type { PolicyNames } from './policy-names.ts';
import type { QueueFinder } from './queue-operations.ts';

export interface ObjectParts {
  readonly nodeId: string;
  readonly metadata: MetadataClient;
  readonly broker: Pick<
    Broker,
    'topology' | 'connections' | 'nextConnectionId' | 'openDeclaringSession' | 'copiedVhosts' | 'judgeReaders'
  >;
  readonly finder: QueueFinder;
  readonly rows: LocalTables;
  readonly policies: PolicyNames;
  /** Null if the node is not part of a cluster. */
  readonly questions: PeerQuestions | null;
}
