/** The entries of route tables, and the search for the entry that matches an address. */
import { type ComponentChild, type FunctionComponent, h } from 'preact';
import type { UserTag } from '../state/user.ts';

export const SECTIONS = ['Overview', 'Connections', 'Channels', 'Exchanges', 'Queues', 'Admin'] as const;

type Params = Readonly<Record<string, string>>;

/** The names of the parameters in a pattern such as `/queues/:vhost/:name`. */
type ParamNames<Pattern> = Pattern extends `${infer First}/${infer Rest}`
  ? ParamNames<First> | ParamNames<Rest>
  : Pattern extends `:${infer Name}`
    ? Name
    : never;

interface RouteOptions {
  /** The entry of the navigation bar that is marked. */
  readonly section: (typeof SECTIONS)[number];
  readonly title: string;
  /** The lowest tag that is needed. Default: `management`. */
  readonly tag?: UserTag;
  /** Keeps a page without parameters out of the menus, for example under its second address. */
  readonly isUnlisted?: boolean;
}

export interface PageRoute extends RouteOptions {
  readonly pattern: string;
  render(params: Params): ComponentChild;
}

export interface RouteMatch {
  readonly route: PageRoute;
  readonly params: Params;
}

/** @param page gets the decoded parameters of the pattern as its properties */
export function route<Pattern extends string>(
  pattern: Pattern,
  page: FunctionComponent<Readonly<Record<ParamNames<NoInfer<Pattern>>, string>>>,
  options: RouteOptions,
): PageRoute {
  // `matchRoute` returns a value for each parameter of the pattern.
  return { ...options, pattern, render: (params) => h(page as FunctionComponent<Params>, params) };
}

export function matchRoute(routes: readonly PageRoute[], path: string): RouteMatch | null {
  const segments = path.split('/').map(decoded);
  for (const route of routes) {
    const parts = route.pattern.split('/');
    if (parts.length !== segments.length) continue;
    if (!parts.every((part, i) => part.startsWith(':') || part === segments[i])) continue;
    const params = parts.flatMap((part, i) => (part.startsWith(':') ? [[part.slice(1), segments[i]]] : []));
    return { route, params: Object.fromEntries(params) };
  }
  return null;
}

function decoded(segment: string): string {
  try {
    return decodeURIComponent(segment);
  } catch {
    return segment; // expected: a name with a percent sign that was typed without encoding
  }
}
