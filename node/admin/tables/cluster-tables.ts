/**
 * Builds lists for the whole cluster from local rows and the rows that other nodes report.
 *
 *   queues, consumers       in the order of the metadata, 256 queues at a time, from the leaders of these queues
 *   connections, channels   local ones first, then node by node, one page at a time
 *   everything else         from the metadata: see `table-operations.ts`
 *
 * A node that does not answer within 5 s is skipped for the rest of the list. Its queues are listed as `down`, and a
 * note tells the operator. Only one batch or page of rows is in memory at a time.
 */
import { type QueueDefinition, rowKey } from '../../../cluster/metadata/definitions.ts';
import type { MetadataView } from '../../../cluster/metadata-client.ts';
import type { QueueFinder } from '../objects/queue-operations.ts';
import { Listing } from '../peers/listing.ts';
import type { PeerQuestions } from '../peers/peer-questions.ts';
import type { Cell, LocalTables, QueueScope, Table, TableKind, TableOperations } from '../table.ts';

type Cells = readonly Cell[];

/** Number of queues whose rows are requested together. */
const WINDOW = 256;

export class ClusterTables implements TableOperations {
  private readonly local: LocalTables;
  private readonly view: MetadataView;
  private readonly nodeId: string;
  private readonly queues: QueueFinder;
  private readonly peers: PeerQuestions;

  constructor(local: LocalTables, view: MetadataView, nodeId: string, queues: QueueFinder, peers: PeerQuestions) {
    this.local = local;
    this.view = view;
    this.nodeId = nodeId;
    this.queues = queues;
    this.peers = peers;
  }

  list(kind: TableKind, vhost: string, columns: readonly string[], scope: QueueScope): Table {
    switch (kind) {
      case 'queues':
      case 'consumers': {
        const names = this.local.columnsOf(kind, columns);
        const listing = new Listing(this.view, this.peers, kind, names);
        return { columns: names, rows: this.queueRows(listing, kind, vhost, scope), notes: listing.notes };
      }
      case 'connections':
      case 'channels': {
        if (scope === 'local') return this.local.list(kind, vhost, columns, scope);
        const names = this.local.columnsOf(kind, columns);
        const listing = new Listing(this.view, this.peers, kind, names);
        return { columns: names, rows: this.connectionRows(listing, kind), notes: listing.notes };
      }
      default:
        return this.local.list(kind, vhost, columns, scope);
    }
  }

  private async *queueRows(
    listing: Listing,
    kind: 'queues' | 'consumers',
    vhost: string,
    scope: QueueScope,
  ): AsyncGenerator<Cells> {
    const isDownListed = kind === 'queues' && scope !== 'online';
    const all = [...this.view.queuesOf(vhost)].filter(({ leader }) => this.isInScope(leader, scope));
    for (let at = 0; at < all.length; at += WINDOW) {
      const window = all.slice(at, at + WINDOW);
      const answered = await listing.ofQueues(
        window.filter(({ leader }) => leader !== this.nodeId),
        isDownListed,
      );
      for (const definition of window) {
        const { id, leader, name } = definition;
        if (leader === this.nodeId) {
          const queue = this.queues.find(vhost, name);
          if (queue !== null) yield* this.local.ofQueue(kind, queue, listing.columns);
        } else if (answered.has(id)) {
          yield* answered.get(id)!;
        } else if (isDownListed && (listing.isSilent(leader) || this.isStillThere(definition))) {
          // The leader did not answer, or does not know the queue yet. A queue deleted meanwhile is left out.
          yield* this.local.ofDownQueue(definition, listing.columns, listing.nameOf(leader));
        }
      }
    }
  }

  private isStillThere({ vhost, name }: QueueDefinition): boolean {
    return this.view.get('queues', rowKey(vhost, name)) !== null;
  }

  private isInScope(leader: string, scope: QueueScope): boolean {
    if (scope === 'local') return leader === this.nodeId;
    return scope !== 'offline' || (leader !== this.nodeId && !this.peers.isLinked(leader));
  }

  private async *connectionRows(listing: Listing, kind: 'connections' | 'channels'): AsyncGenerator<Cells> {
    yield* this.local.list(kind, '', listing.columns, 'all').rows;
    for (const { nodeId, isUp } of [...this.view.rows('nodes')]) {
      if (nodeId !== this.nodeId && (isUp !== false || this.peers.isLinked(nodeId)))
        yield* listing.ofConnections(nodeId);
    }
  }
}
