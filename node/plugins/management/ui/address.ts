/** The address of the current page: the part of the URL after `#`, with a path and a query. */
import { computed, signal } from '@preact/signals';
import { path, type Query, withQuery } from './api/client.ts';

const hash = signal(location.hash);
addEventListener('hashchange', () => (hash.value = location.hash));

/** Percent-encoded and without a final slash: `/queues/%2F/orders`. */
export const currentPath = computed(() => hash.value.slice(1).replace(/\/?(\?.*)?$/, '') || '/');
const currentQuery = computed(() => new URLSearchParams(hash.value.replace(/^[^?]*/, '')));

/** A template tag for links: href`queues/${vhost}/${name}` returns `#/queues/%2F/orders`. */
export function href(texts: TemplateStringsArray, ...values: readonly (string | number)[]): string {
  return `#/${path(texts, ...values)}`;
}

/** @param address begins with `#/` */
export function navigate(address: string): void {
  location.hash = address;
  hash.value = location.hash;
}

/** Returns a parameter of the address, or ''. A component that calls this is rendered again when the query changes. */
export function queryValue(name: string): string {
  return currentQuery.value.get(name) ?? '';
}

/** Changes parameters of the address without a new entry in the history. */
export function setQuery(changes: Query): void {
  history.replaceState(null, '', withQuery(location.hash || '#/', changes));
  hash.value = location.hash;
}
