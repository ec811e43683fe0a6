/**
 * Loads the code for retained messages when it is needed: for an MQTT client, for an operator, or because this node
 * leads a queue of retained messages. Any node can become that leader, even one without an MQTT listener.
 */
import type { MetadataClient } from '../../../../cluster/metadata-client.ts';
import type { PeerQuestions } from '../../../admin/peers/peer-questions.ts';
import type { Warnings } from '../../../alarms/warnings.ts';
import type { Broker } from '../../../broker/broker.ts';
import type { NodeOptions } from '../../../wiring/node-options.ts';
import type { RetainedOperations, RetainedTotals } from './operations.ts';
import type { RecordSummary } from './record.ts';
import type { RetainedStore } from './retained-store.ts';

/** Name of the internal queue in each vhost. */
export const RETAINED_QUEUE = 'mqtt-retained';

export interface RetainedParts {
  readonly options: Pick<NodeOptions, 'config'>;
  readonly broker: Broker;
  readonly metadata: MetadataClient;
  readonly warnings: Warnings;
  /** Null on a standalone node. */
  readonly questions: PeerQuestions | null;
}

export class OnDemandRetained implements RetainedOperations {
  private readonly parts: RetainedParts;
  private loading: Promise<RetainedStore> | null = null;
  private store: RetainedStore | null = null;

  constructor(parts: RetainedParts) {
    this.parts = parts;
    parts.questions?.serveAbout('retained', async (question) => (await this.load()).answer(question));
    parts.broker.internalQueues.watchLeading(RETAINED_QUEUE, (queue) => {
      void this.load().then((store) => store.lead(queue));
    });
  }

  load(): Promise<RetainedStore> {
    this.loading ??= import('./retained-store.ts').then((loaded) => {
      this.store = new loaded.RetainedStore(this.parts);
      return this.store;
    });
    return this.loading;
  }

  async list(vhost: string, filter: string | null): Promise<AsyncIterable<RecordSummary>> {
    return (await import('./operations.ts')).listRetained(await this.load(), vhost, filter);
  }

  async clear(vhost: string, filter: string): Promise<number> {
    return (await import('./operations.ts')).clearRetained(await this.load(), vhost, filter);
  }

  totals(): RetainedTotals {
    return this.store?.totals() ?? { count: 0, bytes: 0, refusedCount: 0 };
  }

  async stop(): Promise<void> {
    (await this.loading)?.stop();
  }
}
