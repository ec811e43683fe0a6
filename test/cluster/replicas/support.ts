/**
 * Metadata with nodes A, B and C. Commands are applied when the test says so.
 */

import { apply } from '../../../cluster/metadata/apply.ts';
import type { Command, CommandReply } from '../../../cluster/metadata/commands.ts';
import { type QueueDefinition, rowKey } from '../../../cluster/metadata/definitions.ts';
import { MetadataState } from '../../../cluster/metadata/state.ts';
import type { MetadataListener } from '../../../cluster/metadata-client.ts';
import type { ProposalSink } from '../../../cluster/raft-driver/proposals.ts';
import type { ReplicationMetadata } from '../../../cluster/replicas/options.ts';
import { node, putVhost, queue } from '../builders.ts';

interface Submitted {
  readonly command: Command;
  readonly sink: ProposalSink;
}

export class HeldMetadata implements ReplicationMetadata {
  readonly view = new MetadataState();
  appliedIndex = 0;
  isController = true;
  submitted: Submitted[] = [];
  private readonly listeners: MetadataListener[] = [];

  constructor() {
    this.apply(putVhost());
    for (const nodeId of ['A', 'B', 'C']) {
      this.apply({ type: 'register-node', node: node({ nodeId, name: `rabbit@${nodeId}` }) });
    }
  }

  subscribe(listener: MetadataListener): void {
    this.listeners.push(listener);
  }

  onAppliedMoved(): void {}

  submit(command: Command, _waitsForAll: boolean, sink: ProposalSink): void {
    this.submitted.push({ command, sink });
  }

  apply(command: Command): CommandReply {
    const { reply, changes } = apply(this.view, command, ++this.appliedIndex);
    for (const listener of this.listeners) listener.onChanges(changes, this.appliedIndex);
    return reply;
  }

  /**
   * Applies all submitted commands.
   * @returns the commands
   */
  settle(): Command[] {
    const { submitted } = this;
    this.submitted = [];
    for (const { command, sink } of submitted) sink.resolve(this.apply(command));
    return submitted.map(({ command }) => command);
  }

  /** @param replicas the first one leads */
  declare(
    name: string,
    replicas: readonly string[],
    minInSync = 1,
    promoteOnFailure: 'when-synced' | 'always' = 'when-synced',
  ): QueueDefinition {
    const placement = { replicas, minInSync, promoteOnFailure };
    this.apply({ type: 'declare-queue', queue: queue({ name }), nodeId: replicas[0]!, placement });
    return this.queue(name);
  }

  queue(name: string): QueueDefinition {
    return this.view.get('queues', rowKey('/', name))!;
  }
}
