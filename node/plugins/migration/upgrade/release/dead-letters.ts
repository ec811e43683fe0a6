/** Finds the queues without a dead-letter strategy whose letters the previous release drops, and this one keeps. Pure. */
import { rowKey } from '../../../../../cluster/metadata/definitions.ts';
import { settingOf } from '../../review.ts';
import type { Binding, ListedExchange, ListedQueue, Objects } from '../cluster-facts.ts';

export function strandingQueues(objects: Objects): readonly ListedQueue[] {
  const routes = new Routes(objects);
  return objects.queues.filter((queue) => {
    const [exchange, key] = [settingOf(queue, 'dead-letter-exchange'), settingOf(queue, 'dead-letter-routing-key')];
    if (typeof exchange !== 'string' || settingOf(queue, 'dead-letter-strategy') !== undefined) return false;
    return routes.canStrand(queue.vhost, exchange, typeof key === 'string' ? key : null);
  });
}

class Routes {
  private readonly objects: Objects;
  private readonly exchanges: ReadonlyMap<string, ListedExchange>;
  private readonly queues: ReadonlyMap<string, ListedQueue>;
  private readonly bindings: ReadonlyMap<string, readonly Binding[]>;
  private readonly verdicts = new Map<string, boolean>();

  constructor(objects: Objects) {
    this.objects = objects;
    this.exchanges = new Map(objects.exchanges.map((it) => [rowKey(it.vhost, it.name), it]));
    this.queues = new Map(objects.queues.map((it) => [rowKey(it.vhost, it.name), it]));
    this.bindings = Map.groupBy(objects.bindings, (it) => rowKey(it.vhost, it.source));
  }

  /** @param key null if each letter keeps its own key */
  canStrand(vhost: string, exchange: string, key: string | null): boolean {
    const question = JSON.stringify([vhost, exchange, key]);
    if (!this.verdicts.has(question)) {
      this.verdicts.set(question, false); // ends a cycle of exchanges
      this.verdicts.set(question, this.follow(vhost, exchange, key));
    }
    return this.verdicts.get(question)!;
  }

  private follow(vhost: string, name: string, key: string | null): boolean {
    if (name === '') return key !== null && this.canRefuse(vhost, key);
    const exchange = this.exchanges.get(rowKey(vhost, name));
    if (exchange === undefined) return true;
    const all = this.bindings.get(rowKey(vhost, name)) ?? [];
    const matching = all.filter(({ routing_key = '' }) => key === null || mayMatch(exchange.type, routing_key, key));
    if (matching.length === 0) {
      const alternate = this.alternateOf(exchange);
      return typeof alternate !== 'string' || this.canStrand(vhost, alternate, key);
    }
    return matching.some(({ destination, destination_type: kind }) =>
      kind === 'queue' ? this.canRefuse(vhost, destination) : this.canStrand(vhost, destination, key),
    );
  }

  private alternateOf({ vhost, policy, arguments: table }: ListedExchange): unknown {
    const applied = this.objects.policies?.find((it) => it.vhost === vhost && it.name === policy);
    return table?.['alternate-exchange'] ?? applied?.definition['alternate-exchange'];
  }

  /** Returns whether a queue is missing, or refuses messages when it is full. */
  private canRefuse(vhost: string, name: string): boolean {
    const queue = this.queues.get(rowKey(vhost, name));
    if (queue === undefined) return true;
    const isLimited = (settingOf(queue, 'max-length') ?? settingOf(queue, 'max-length-bytes')) !== undefined;
    return isLimited && settingOf(queue, 'overflow') === 'reject-publish';
  }
}

/** Only direct and topic exchanges are evaluated. A binding of another type may match any key. */
function mayMatch(type: string, bindingKey: string, key: string): boolean {
  if (type !== 'topic') return type !== 'direct' || bindingKey === key;
  const words = key === '' ? [] : key.split('.');
  // The numbers of words that the parts so far can cover.
  let ends = [0];
  for (const part of bindingKey === '' ? [] : bindingKey.split('.')) {
    if (part === '#') ends = [...words.keys(), words.length].filter((end) => ends.length > 0 && end >= ends[0]!);
    else ends = ends.filter((end) => end < words.length && (part === '*' || part === words[end])).map((end) => end + 1);
  }
  return ends.includes(words.length);
}
