/** The link of a queue. It consumes from the upstream, with a low priority, while consumers of the downstream are idle. */
import type * as api from '../../plugin-api/index.ts';
import { hopsIn, RECEIVED_FROM } from './hops.ts';
import { declarationOf, forwardingOf, type Link, openDownstream, openUpstream } from './upstreams.ts';

/** The demand is checked after each forwarded batch, and at these intervals: while the queue is in use, and otherwise. */
const BUSY_MS = 20;
const IDLE_MS = 250;
/** The queue counts as in use for this long after a message. */
const RECENT_MS = 2000;

export async function runQueueLink(task: api.Task, link: Link): Promise<void> {
  const { remoteName: queue, object, upstreamName } = link;
  const from = await openUpstream(task, link);
  const to = await openDownstream(task, link);
  await from.ensure('queue.declare', declarationOf(link));
  const { properties, consumerTag = `federation-link-${upstreamName}`, ...rest } = forwardingOf(link);
  task.describe({ uri: from.uri, consumer_tag: consumerTag });
  let forwardedAtMs = 0;
  let wake = (): void => {};
  const forwarding: api.Forwarding = {
    ...rest,
    queue,
    to,
    toQueue: object.name,
    consumerTag,
    arguments: { 'x-priority': -1 },
    resumes: true,
    isRouteRequired: true,
    change: (message) => ({
      exchange: '',
      routingKey: object.name,
      properties,
      headers: headersOf(message, from, queue),
    }),
    onForwarded: () => {
      forwardedAtMs = task.nowMs();
      wake();
    },
  };
  task.after(0, async () => {
    for (let flow: api.Flow | null = null; ;) {
      if (await task.hasDemand(object.name)) flow ??= await from.forward(forwarding);
      else {
        await flow?.stop();
        flow = null;
      }
      await new Promise<void>((resolve) => {
        const cancel = task.after(task.nowMs() - forwardedAtMs < RECENT_MS ? BUSY_MS : IDLE_MS, resolve);
        wake = () => resolve(cancel());
      });
    }
  });
}

function headersOf(message: api.ForwardedMessage, { uri }: api.Broker, queue: string): api.Fields {
  const { headers, exchange, routingKey, isRedelivered: redelivered } = message;
  const hops = hopsIn(headers[RECEIVED_FROM]);
  const same = hops.find((hop) => hop['uri'] === uri && hop['queue'] === queue);
  const hop = { uri, queue, redelivered, 'visit-count': (Number(same?.['visit-count']) || 0) + 1 };
  return {
    [RECEIVED_FROM]: [hop, ...hops.filter((other) => other !== same)],
    ...(!('x-original-routing-key' in headers) && {
      'x-original-exchange': exchange,
      'x-original-routing-key': routingKey,
    }),
    // In the default exchange, CC would name further queues.
    ...('CC' in headers && { CC: undefined, 'x-original-cc': headers['CC'] }),
  };
}
