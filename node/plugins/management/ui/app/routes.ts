/** All pages. Vite collects the route tables that the file `routes` of each area exports. */

import { hasTag } from '../state/user.ts';
import type { PageRoute } from './route.ts';

const areas = import.meta.glob<Record<string, readonly PageRoute[]>>('../pages/*/routes.{ts,tsx}', { eager: true });

export const routes = Object.values(areas).flatMap((tables) => Object.values(tables).flat());

/** Returns the pages that menus offer to the current user. */
export function listedRoutes(): readonly PageRoute[] {
  return routes.filter(
    ({ pattern, isUnlisted, tag = 'management' }) => !isUnlisted && !pattern.includes(':') && hasTag(tag),
  );
}
