/** A page of peeked messages. Each row can be selected, and opened to show the whole message. */

import { type Signal, useSignal } from '@preact/signals';
import { path, request } from '../../api/client.ts';
import { hasAll, selectionColumn, toggle } from '../../components/columns.tsx';
import { type Column, Table } from '../../components/table.tsx';
import { Name } from '../../components/text.tsx';
import { formatBytes, formatDuration, formatTime } from '../../format.ts';
import { deathsOf, reasonText } from './deaths.ts';
import { MessageView } from './message-view.tsx';
import type { PeekedMessage, QueueProps } from './types.ts';

const PREVIEW_CHARACTERS = 80;

interface MessageTableProps extends QueueProps {
  readonly messages: readonly PeekedMessage[];
  /** The ids of the selected messages, also of other pages. Null for a stream. */
  readonly selection: Signal<readonly string[]> | null;
}

const OFFSET: Column<PeekedMessage> = { title: 'Offset', cell: (message) => message.offset };
const HISTORY: Column<PeekedMessage> = { title: 'History', priority: 3, cell: historyOf };
/** These two are shown only if a message of the page has a value. */
const WAIT: Column<PeekedMessage> = {
  title: 'Waits for',
  cell: ({ due_at, scheduled, blocked, unacknowledged: holder }) => {
    if (!holder)
      return due_at ? `${scheduled ? 'Scheduled for' : 'Retry at'} ${formatTime(due_at)}` : blocked && 'Its group';
    const client = holder.consumer_tag === null ? 'basic.get' : `${holder.consumer_tag} (${holder.connection})`;
    return `Ack of ${client}, for ${formatDuration(holder.held_ms)}`;
  },
};
const COUNT: Column<PeekedMessage> = {
  title: 'Delivery count',
  isNumber: true,
  priority: 2,
  cell: (message) => message.delivery_count,
};
const DETAILS: readonly Column<PeekedMessage>[] = [
  { title: 'Routing key', priority: 2, cell: (message) => <Name text={message.routing_key} /> },
  HISTORY,
  { title: 'Size', isNumber: true, priority: 2, cell: (message) => formatBytes(message.payload_bytes) },
  { title: 'Arrived', isNumber: true, cell: (message) => formatTime(message.arrived_at) },
];

export function MessageTable({ vhost, queue, messages, selection }: MessageTableProps) {
  const opened = useSignal<readonly string[]>([]);
  const nameOf = (message: PeekedMessage): string => `message ${messages.indexOf(message) + 1}`;
  const columns: readonly Column<PeekedMessage>[] = [
    selection === null ? OFFSET : selectionColumn(messages, { keyOf: ({ id }) => id, nameOf }, selection),
    {
      title: 'Body',
      cell: (message) => (
        <button type="button" aria-expanded={hasAll(opened, [message.id])} onClick={() => toggle(opened, [message.id])}>
          {previewOf(message)}
        </button>
      ),
    },
    ...(messages.some(({ due_at, blocked, unacknowledged }) => due_at || blocked || unacknowledged) ? [WAIT] : []),
    ...(messages.some(({ delivery_count }) => delivery_count > 0) ? [COUNT] : []),
    ...DETAILS.filter((column) => selection !== null || column !== HISTORY),
  ];
  const detail = (message: PeekedMessage) =>
    hasAll(opened, [message.id]) && (
      <MessageView
        vhost={vhost}
        message={message}
        fileName={`message-${message.id}`}
        facts={[['Delivery count', message.delivery_count || null]]}
        readBody={async () => (await request('GET', path`queues/${vhost}/${queue}/messages/${message.id}/body`)).blob()}
      />
    );
  return (
    <div class="message-table">
      <Table
        label="Messages"
        columns={columns}
        rows={messages}
        keyOf={({ id }) => id}
        view={messages}
        detail={detail}
      />
    </div>
  );
}

function previewOf({ payload, payload_encoding, payload_bytes }: PeekedMessage) {
  if (payload_encoding === 'base64') return <span class="dim">Binary data</span>;
  const text = payload.trim().replace(/\s+/g, ' ').slice(0, PREVIEW_CHARACTERS);
  if (text === '') return <span class="dim">{payload_bytes === 0 ? 'Empty' : 'White space'}</span>;
  return (
    <code>
      <Name text={text} />
    </code>
  );
}

function historyOf(message: PeekedMessage) {
  const [death] = deathsOf(message);
  if (death !== undefined) return <Name text={`${reasonText(death.reason)} in ${death.queue}`} />;
  return message.redelivered ? 'Redelivered' : <span class="dim">New</span>;
}
