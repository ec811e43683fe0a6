/** Names of exchanges and queues in paths, links and input fields. The name of the default exchange is empty. */
import type { Signal } from '@preact/signals';
import { path, withQuery } from '../../api/client.ts';
import { useApi } from '../../api/use-api.ts';
import { TextField } from '../../components/form.tsx';
import { type ListPage, useSettled } from '../../components/list-controls.tsx';
import { Name } from '../../components/text.tsx';

export type Kind = 'queue' | 'exchange';

export interface Named {
  readonly vhost: string;
  readonly kind: Kind;
  readonly name: string;
}

/** Stands for the default exchange in paths. */
export const DEFAULT_EXCHANGE = 'amq.default';
export const KINDS = [
  ['queue', 'Queue'],
  ['exchange', 'Exchange'],
] as const;
const SUGGESTIONS_MAX = 20;

/** Returns the path of the object in the API, which is also the address of its page. */
export function pathOf({ vhost, kind, name }: Named): string {
  return path`${kind}s/${vhost}/${name || DEFAULT_EXCHANGE}`;
}

export function titleOf(name: string): string {
  return name || '(AMQP default)';
}

/** Returns the address of the page "Where would this message go?". */
export function routeAddress(vhost: string, exchange: string, routingKey = '', headers: object = {}): string {
  return withQuery('#/route', {
    vhost,
    exchange: exchange || DEFAULT_EXCHANGE,
    routing_key: routingKey,
    headers: Object.keys(headers).length === 0 ? null : JSON.stringify(headers),
  });
}

export function NameLink(object: Named) {
  return <Name text={titleOf(object.name)} href={`#/${pathOf(object)}`} />;
}

interface NameFieldProps extends Omit<Named, 'name'> {
  readonly label: string;
  readonly value: Signal<string>;
  readonly isRequired?: boolean;
  readonly placeholder?: string;
}

/** A text field that suggests the names of existing objects. */
export function NameField({ vhost, kind, ...field }: NameFieldProps) {
  const query = { page: 1, page_size: SUGGESTIONS_MAX, name: useSettled(field.value.value), columns: 'name' };
  const call = vhost === '' ? null : withQuery(path`${kind}s/${vhost}`, query);
  const found = useApi<ListPage<{ readonly name: string }>>(call, { isPolled: false });
  return <TextField {...field} suggestions={found.data?.items.map(({ name }) => name).filter(Boolean) ?? []} />;
}
