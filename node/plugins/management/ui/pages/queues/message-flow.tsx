/**
 * The diagram of a queue with its exchanges, its consumers and the route of its dead letters.
 *
 * The broker counts messages per queue, not per binding or consumer. So all bindings share one rate, and several
 * consumers meet in one box whose edge has their rate.
 */

import { shown } from '../../../../../admin/states.ts';
import { href } from '../../address.ts';
import { path, withQuery } from '../../api/client.ts';
import { useApi } from '../../api/use-api.ts';
import { Section } from '../../components/page.tsx';
import { type Box, Diagram, type Edge } from '../../diagram/diagram.tsx';
import { formatCount, formatRate, plural } from '../../format.ts';
import type { Consumer } from '../clients/types.ts';
import { DEFAULT_EXCHANGE, type Kind, pathOf, titleOf } from '../exchanges/names.tsx';
import { rateOf, stateOf } from './labels.tsx';
import type { QueueDetails, RateName } from './types.ts';

interface Part {
  readonly boxes: readonly Box[];
  readonly edges: readonly Edge[];
}

interface Binding {
  readonly source: string;
  readonly routing_key: string;
  readonly suspended?: boolean;
}

interface Target {
  readonly destination: string;
  readonly destination_type: Kind;
  readonly routing_key?: string;
}

const NOTHING: Part = { boxes: [], edges: [] };
const QUEUE = 'queue';

export function MessageFlow({ queue }: { readonly queue: QueueDetails }) {
  const bindings = useApi<Binding[]>(
    path`queues/${queue.vhost}/${queue.name}/bindings?columns=source,routing_key,suspended`,
  );
  const parts = [sources(queue, bindings.data ?? []), consumers(queue), useDeadLetters(queue)];
  const { name: word, tone } = shown(stateOf(queue));
  const note =
    queue.messages_ready === undefined
      ? word
      : `${word}, ${formatCount(queue.messages_ready)} ${queue.type === 'stream' ? 'kept' : 'ready'}`;
  const own = {
    id: QUEUE,
    column: 0,
    title: queue.name,
    note,
    tone: tone ?? undefined,
    inflow: rateText(queue, 'publish'),
    isCurrent: true,
  };
  return (
    <Section title="Message flow">
      <Diagram
        label="Exchanges, consumers and dead letters"
        boxes={[own, ...parts.flatMap(({ boxes }) => boxes)]}
        edges={parts.flatMap(({ edges }) => edges)}
      />
    </Section>
  );
}

/** Returns the exchanges that lead to the queue. The default exchange is included only if there is no other binding. */
function sources(queue: QueueDetails, all: readonly Binding[]): Part {
  const bindings = all.length === 1 ? all : all.filter(({ source }) => source !== '');
  const names = [...new Set(bindings.map(({ source }) => source))];
  const boxes = names.map((name) => ({
    id: `source ${name}`,
    column: -1,
    ...objectBox(queue.vhost, 'exchange', name),
  }));
  const edges = bindings.map(({ source, routing_key, suspended }) => ({
    from: `source ${source}`,
    to: QUEUE,
    label: suspended ? `${routing_key} (suspended)` : routing_key,
  }));
  return { boxes, edges };
}

function consumers(queue: QueueDetails): Part {
  if (queue.consumers === undefined) return NOTHING;
  const boxes = (queue.consumer_details ?? []).map((consumer) => consumerBox(consumer, queue.condition === 'stuck'));
  const total = { from: QUEUE, to: 'out', rate: rateText(queue, 'deliver_get'), isDashed: boxes.length === 0 };
  if (boxes.length === 1) return { boxes: [{ ...boxes[0]!, id: 'out', column: 1 }], edges: [total] };
  const junction = {
    id: 'out',
    column: 1,
    title: boxes.length === 0 ? 'No consumers' : plural(boxes.length, 'consumer'),
  };
  return { boxes: [junction, ...boxes], edges: [total, ...boxes.map(({ id }) => ({ from: 'out', to: id }))] };
}

function consumerBox(consumer: Consumer, isStuck: boolean): Box {
  const { consumer_tag: tag, channel_details: channel, prefetch_count: prefetch, active } = consumer;
  const held = `${formatCount(consumer.messages_unacknowledged)}${prefetch > 0 ? ` of ${prefetch}` : ''} unacked`;
  const title = channel.user_provided_name || tag;
  const box = { id: `consumer ${channel.name} ${tag}`, column: 2, title, href: href`channels/${channel.name}` };
  if (!active) return { ...box, note: 'waiting' };
  if (consumer.offset_lag !== undefined) return { ...box, note: `${formatCount(consumer.offset_lag)} behind` };
  if (isStuck) return { ...box, note: `stuck, ${held}`, tone: 'bad' };
  return { ...box, note: consumer.ack_required ? held : 'automatic ack' };
}

/**
 * Finds the targets of dead letters. With a fixed routing key, the targets are the queues that it reaches. Otherwise,
 * any binding may match.
 */
function useDeadLetters(queue: QueueDetails): Part {
  const { vhost } = queue;
  const exchange = textSetting(queue, 'dead-letter-exchange');
  const key = textSetting(queue, 'dead-letter-routing-key');
  const subject = path`${vhost}/${exchange || DEFAULT_EXCHANGE}`;
  const route = useApi<{ queues: readonly string[]; steps: readonly { type: string }[] }>(
    exchange === undefined ? null : withQuery(`explain/route/${subject}`, { routing_key: key ?? queue.name }),
  );
  const isByKey = route.data?.steps.every(({ type }) => ['direct', 'topic', 'fanout'].includes(type)) ?? true;
  const isFixed = exchange === '' || (key !== undefined && isByKey);
  const bindings = useApi<readonly Target[]>(exchange && !isFixed ? `exchanges/${subject}/bindings/source` : null);
  if (exchange === undefined) return NOTHING;
  const reached = route.data?.queues.map((destination): Target => ({ destination, destination_type: 'queue' }));
  const problem =
    route.error?.status === 404 ? ({ note: 'does not exist', tone: 'bad', href: undefined } as const) : {};
  const boxes: Box[] = [{ id: 'dead', column: 1, ...objectBox(vhost, 'exchange', exchange), ...problem }];
  const edges: Edge[] = [{ from: QUEUE, to: 'dead', label: 'dead letters', isDashed: true }];
  for (const { destination: name, destination_type: kind, routing_key } of (isFixed ? reached : bindings.data) ?? []) {
    const id = kind === 'queue' && name === queue.name ? QUEUE : `dead ${kind} ${name}`;
    if (id !== QUEUE) boxes.push({ id, column: 2, ...objectBox(vhost, kind, name) });
    edges.push({ from: 'dead', to: id, label: routing_key ?? key, isDashed: true });
  }
  return { boxes, edges };
}

/** Returns the text value of a setting. An argument takes precedence over a policy. */
function textSetting(queue: QueueDetails, name: string): string | undefined {
  const value = queue.arguments[`x-${name}`] ?? queue.effective_policy_definition?.[name];
  return typeof value === 'string' ? value : undefined;
}

function rateText(queue: QueueDetails, name: RateName): string | undefined {
  const rate = rateOf(queue, name);
  return rate === undefined ? undefined : formatRate(rate);
}

function objectBox(vhost: string, kind: Kind, name: string): Pick<Box, 'title' | 'note' | 'href'> {
  return { title: titleOf(name), note: kind, href: `#/${pathOf({ vhost, kind, name })}` };
}
