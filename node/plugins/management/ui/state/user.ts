/** The user who is logged in. The UI hides what the tags do not allow; the server enforces it. */
import { signal } from '@preact/signals';

export type UserTag = 'administrator' | 'monitoring' | 'policymaker' | 'management';

/** The response of `GET /api/whoami`. */
export interface CurrentUser {
  readonly name: string;
  readonly tags: readonly string[];
}

/** The login page is shown while this is null. */
export const currentUser = signal<CurrentUser | null>(null);

/** Returns whether the user has the tag, or one that includes it. */
export function hasTag(tag: UserTag): boolean {
  const user = currentUser.value;
  return user !== null && (tag === 'management' || user.tags.includes(tag) || user.tags.includes('administrator'));
}
