/** Searches the pages, objects and settings that the user may see, by a part of their name. */

import { href } from '../address.ts';
import { api, withQuery } from '../api/client.ts';
import type { ListPage } from '../components/list-controls.tsx';
import { hasTag, type UserTag } from '../state/user.ts';
import { listedRoutes } from './routes.ts';

export interface Found {
  readonly name: string;
  /** `queue in /` */
  readonly kind: string;
  readonly href: string;
}

interface Named {
  readonly name: string;
  readonly vhost?: string;
  readonly user_provided_name?: string;
}

const RESULTS_MAX = 12;
/** Number of results to request. It is higher than the number shown, because the server does not sort by relevance. */
const CANDIDATES_MAX = 50;

/** The API and the UI use the same paths for these objects. */
const LISTS: readonly (readonly [list: string, kind: string, tag: UserTag])[] = [
  ['queues', 'queue', 'management'],
  ['exchanges', 'exchange', 'management'],
  ['connections', 'connection', 'management'],
  ['policies', 'policy', 'management'],
  ['users', 'user', 'administrator'],
  ['vhosts', 'virtual host', 'administrator'],
  ['nodes', 'node', 'monitoring'],
];

/** Returns the matches, the best first. If a source has failed, `error` is its error. */
export async function find(text: string): Promise<{ readonly found: readonly Found[]; readonly error: unknown }> {
  const pages = listedRoutes().map(({ title, pattern }) => ({ name: title, kind: 'page', href: `#${pattern}` }));
  if (text === '') return { found: pages.sort((a, b) => a.name.localeCompare(b.name)), error: null };
  const results = await Promise.allSettled([
    ...LISTS.filter(([, , tag]) => hasTag(tag)).map(([list, kind]) => objects(list, kind, text)),
    hasTag('administrator') ? settings() : [],
  ]);
  const indexIn = ({ name }: Found) => name.toLowerCase().indexOf(text.toLowerCase());
  const found = [...pages, ...results.flatMap((result) => (result.status === 'fulfilled' ? result.value : []))]
    .filter((each) => indexIn(each) >= 0)
    .sort((a, b) => indexIn(a) - indexIn(b) || a.name.length - b.name.length);
  const failed = results.find((result) => result.status === 'rejected');
  return { found: found.slice(0, RESULTS_MAX), error: failed?.reason ?? null };
}

async function objects(list: string, kind: string, text: string): Promise<readonly Found[]> {
  const query = { page: 1, page_size: CANDIDATES_MAX, name: text, columns: 'name,vhost,user_provided_name' };
  const answer = await api.get<ListPage<Named> | readonly Named[]>(withQuery(list, query));
  return ('items' in answer ? answer.items : answer).map(({ name, vhost, user_provided_name }) => ({
    name: user_provided_name ? `${user_provided_name} (${name})` : name,
    kind: vhost === undefined ? kind : `${kind} in ${vhost}`,
    href: vhost === undefined || list === 'connections' ? href`${list}/${name}` : href`${list}/${vhost}/${name}`,
  }));
}

/** Returns the settings of the node that answers. */
async function settings(): Promise<readonly Found[]> {
  const [{ node }, lines] = await Promise.all([
    api.get<{ readonly node: string }>('overview?columns=node'),
    api.get<string>('config/effective'),
  ]);
  const names = lines.match(/^\S+(?= =)/gm) ?? [];
  return names.map((name) => ({ name, kind: 'setting', href: href`nodes/${node}?setting=${name}` }));
}
