/** The commands of rabbitmq-streams that need no plugin. Source of their names and options: RabbitMQ 4.2. */
import { AdminRefusal } from '../../base/admin-refusal.ts';
import type { BrokerOperations } from '../operations.ts';
import { type CoreOperation, change, question, TEXT, VHOST } from './declaration.ts';
import { GROWTH, outcomeRows, selectionOf } from './replicas.ts';

const group = 'Streams';
const STREAM = { vhost: VHOST, stream: TEXT } as const;
const STATUS_COLUMNS = ['leader', 'replicas', 'first_offset', 'committed_offset', 'segments', 'consumers'];

export const streamOperations: readonly CoreOperation[] = [
  question({
    name: 'stream_status',
    group,
    summary: 'Lists the replicas of a stream with their roles, and its offsets',
    fields: { ...STREAM, tracking: { type: 'boolean', summary: 'The same as list_stream_tracking' } },
    banner: ({ stream }, nodeName) => `Status of stream ${stream} on node ${nodeName} ...`,
    run: ({ vhost, stream, tracking }, broker) => (tracking ? trackingRows : statusRows)(broker, vhost, stream),
  }),
  change({
    name: 'add_replica',
    group,
    summary: 'Adds a replica of a stream on a node. It fetches the messages in the background',
    fields: { ...STREAM, node: TEXT },
    banner: ({ stream, node }) => `Adding a replica for queue ${stream} on node ${node}...`,
    run: ({ vhost, stream, node }, { members }) => members.add(vhost, stream, node, 'stream'),
  }),
  change({
    name: 'delete_replica',
    group,
    summary: 'Removes the replica of a stream from a node',
    fields: { ...STREAM, node: TEXT },
    banner: ({ stream, node }) => `Removing a replica of queue ${stream} on node ${node}...`,
    run: ({ vhost, stream, node }, { members }) => members.delete(vhost, stream, node, 'stream'),
  }),
  change({
    name: 'grow_streams',
    group,
    summary: 'Adds a replica of all matching streams on a node. In rabbitmq-streams, it is called grow',
    fields: {
      node: TEXT,
      ...GROWTH,
    },
    banner: ({ node, strategy }) => `Growing ${strategy} streams on ${node}...`,
    run: async ({ node: nodeName, ...input }, { members, cluster }) => {
      const selection = selectionOf(input);
      if (!cluster.runningNodes().includes(nodeName)) throw new AdminRefusal('unavailable', 'node_not_running');
      return outcomeRows(await members.grow({ nodeName, ...selection }, 'stream'), input.errors_only);
    },
  }),
  change({
    name: 'shrink_streams',
    group,
    summary: 'Removes the replicas of all streams from a node. In rabbitmq-streams, it is called shrink',
    fields: { node: TEXT, errors_only: GROWTH.errors_only },
    banner: ({ node }) => `Shrinking streams on ${node}...`,
    run: async ({ node, errors_only }, { members }) => outcomeRows(await members.shrink(node, 'stream'), errors_only),
  }),
  change({
    name: 'restart_stream',
    group,
    summary: 'Hands a stream to another replica that is in sync, and prints the node of its leader',
    fields: { ...STREAM, preferred_leader_node: { type: 'string', summary: 'The node that takes over' } },
    banner: ({ stream }) => `Restarting stream ${stream}...`,
    run: ({ vhost, stream, preferred_leader_node: node }, { members }) =>
      members.handOver(vhost, stream, node, 'stream', 'Cannot restart'),
  }),
  question({
    name: 'list_stream_tracking',
    group,
    summary: 'Lists the stored offsets of a stream, and the last publishing id of each named publisher',
    fields: {
      ...STREAM,
      all: { type: 'boolean', summary: 'Lists both kinds, which is the default' },
      offset: { type: 'boolean', summary: 'Lists stored offsets' },
      writer: { type: 'boolean', summary: 'Lists publishers' },
    },
    run: async ({ vhost, stream, all, offset, writer }, broker) =>
      (await trackingRows(broker, vhost, stream)).filter(
        ({ type }) => all || offset === writer || offset === (type === 'offset'),
      ),
  }),
  change({
    name: 'reset_offset',
    group,
    summary: 'Deletes the offset that is stored under a name',
    fields: {
      vhost: VHOST,
      stream: { type: 'string', summary: 'The name of the stream' },
      reference: { type: 'string', summary: 'The name of the offset, as in list_stream_tracking' },
    },
    usage: '[--vhost <vhost>] --stream <stream> --reference <reference>',
    banner: () => 'Resetting stored offset ...',
    run: async ({ vhost, stream: name, reference }, { objects, queues }) => {
      objects.checkServed(vhost);
      if (name === null || reference === null) throw new AdminRefusal('invalid', 'expected a stream and a reference');
      await queues.askStream(vhost, name, async (stream) => {
        if (!(await stream.tracking()).offsets.has(reference)) {
          throw new AdminRefusal('invalid', `stream '${name}' has no offset with the reference '${reference}'`);
        }
        stream.storeOffset(reference, null);
        await stream.queryOffset(reference); // the answer follows the deletion
      });
    },
  }),
];

async function statusRows({ queues, objects }: BrokerOperations, vhost: string, name: string) {
  const definition = await queues.askStream(vhost, name, async (stream) => stream.definition);
  const [row] = await objects.survey().queues([definition], STATUS_COLUMNS);
  const { leader, replicas, consumers: readers, ...contents } = row!;
  // The cells of the column `replicas`. A single node has none.
  const all = (replicas ?? [{ node: leader, leader: true, running: true, in_sync: true, lag: 0 }]) as readonly Readonly<
    Record<'node' | 'leader' | 'running' | 'in_sync' | 'lag', unknown>
  >[];
  return all.map(({ node, leader: isLeader, running, in_sync, lag }) => ({
    role: !running ? 'nodedown' : isLeader ? 'writer' : 'replica',
    node,
    epoch: definition.epoch,
    in_sync,
    lag,
    ...(isLeader === true && { ...contents, readers }),
  }));
}

/** Values above 2^53 are texts, because a number of JSON would be rounded. */
async function trackingRows({ queues }: BrokerOperations, vhost: string, name: string) {
  const { offsets, writers } = await queues.askStream(vhost, name, (stream) => stream.tracking());
  const rowsOf = (type: string, values: ReadonlyMap<string, bigint>) =>
    [...values].map(([name, value]) => ({
      type,
      name,
      tracking_value: Number.isSafeInteger(Number(value)) ? Number(value) : String(value),
    }));
  return [...rowsOf('offset', offsets), ...rowsOf('writer', writers)];
}
