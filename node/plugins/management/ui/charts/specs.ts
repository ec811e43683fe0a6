/** The charts that several pages show. Traffic into the broker and traffic out of it each have one colour everywhere. */
import { formatByteRate, formatCount, formatRate } from '../format.ts';
import { type ChartSpec, type Counted, levelLine, rateLine, without } from './series.ts';

/** @param stats `message_stats` of the cluster, a virtual host, a queue or a channel */
export function messageRates(stats: Counted): ChartSpec {
  const lines = [
    rateLine(stats, 'publish', { label: 'Published', color: 'in' }),
    rateLine(stats, 'deliver_get', { label: 'Delivered', color: 'out' }),
    rateLine(stats, 'confirm', { label: 'Confirmed', color: 'in', stroke: 'dashed', isMinor: true }),
    rateLine(stats, 'ack', { label: 'Acknowledged', color: 'out', stroke: 'dashed', isMinor: true }),
    rateLine(stats, 'redeliver', { label: 'Redelivered', color: 'out', stroke: 'dotted', isMinor: true }),
    rateLine(stats, 'get_empty', { label: 'Empty gets', color: 'unacked', stroke: 'dotted', isMinor: true }),
    rateLine(stats, 'drop_unroutable', { label: 'Unroutable, dropped', color: 'warn', isMinor: true }),
    rateLine(stats, 'return_unroutable', {
      label: 'Unroutable, returned',
      color: 'warn',
      stroke: 'dashed',
      isMinor: true,
    }),
  ];
  return { title: 'Message rates', format: formatRate, lines };
}

/**
 * Leaves out the messages of streams, which wait for no consumer.
 * @param totals a queue, a virtual host, or `queue_totals` of the overview
 */
export function backlog(totals: Counted): ChartSpec {
  const ready = { label: 'Ready', color: 'ready' } as const;
  const lines = [
    without(levelLine(totals, 'messages_ready', ready), levelLine(totals, 'messages_in_streams', ready)),
    levelLine(totals, 'messages_unacknowledged', { label: 'Unacknowledged', color: 'unacked', stroke: 'dashed' }),
    levelLine(totals, 'messages_delayed', { label: 'Due later', color: 'ready', stroke: 'dotted', isMinor: true }),
  ];
  return { title: 'Queued messages', format: formatCount, lines };
}

export function streamLength(stream: Counted): ChartSpec {
  const lines = [levelLine(stream, 'messages_ready', { label: 'Messages', color: 'ready' })];
  return { title: 'Length of the stream', format: formatCount, lines };
}

/** @param stats `message_stats` of an exchange */
export function exchangeRates(stats: Counted): ChartSpec {
  const lines = inAndOut(stats, ['publish_in', 'In'], ['publish_out', 'Out']);
  return { title: 'Message rates', format: formatRate, lines };
}

/** @param source a connection or a virtual host */
export function dataRates(source: Counted): ChartSpec {
  const lines = inAndOut(source, ['recv_oct', 'From client'], ['send_oct', 'To client']);
  return { title: 'Data rates', format: formatByteRate, isBytes: true, lines };
}

/** @param rates a node, or `churn_rates` of the overview */
export function churn(rates: Counted): readonly ChartSpec[] {
  const declared = rateLine(rates, 'queue_declared', { label: 'Declared', color: 'in', stroke: 'dashed' });
  return [
    {
      title: 'Connection churn',
      lines: inAndOut(rates, ['connection_created', 'Opened'], ['connection_closed', 'Closed']),
    },
    { title: 'Channel churn', lines: inAndOut(rates, ['channel_created', 'Opened'], ['channel_closed', 'Closed']) },
    {
      title: 'Queue churn',
      lines: [...inAndOut(rates, ['queue_created', 'Created'], ['queue_deleted', 'Deleted']), declared],
    },
  ].map((chart) => ({ ...chart, format: formatRate }));
}

type Counter = readonly [key: string, label: string];

function inAndOut(source: Counted, [inKey, inLabel]: Counter, [outKey, outLabel]: Counter): ChartSpec['lines'] {
  return [
    rateLine(source, inKey, { label: inLabel, color: 'in' }),
    rateLine(source, outKey, { label: outLabel, color: 'out' }),
  ];
}
