/**
 * Warren also builds without `node/plugins/stomp`. Tests of several protocols then leave out their STOMP clients. Tests of
 * STOMP alone are in `test/plugins/stomp`.
 */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { repositoryRoot } from '../repository-root.ts';

export const HAS_STOMP = existsSync(join(repositoryRoot, 'node/plugins/stomp'));
/** Options for `test`. */
export const NEEDS_STOMP = { skip: HAS_STOMP ? false : 'this build has no STOMP' };

/** Returns false for the name of a listener, setting or command of STOMP, if the plugin is missing. */
export function isBuilt(name: string): boolean {
  return HAS_STOMP || !/stomp/i.test(name);
}

export function builtSettings<Value>(settings: Readonly<Record<string, Value>>): Record<string, Value> {
  return Object.fromEntries(Object.entries(settings).filter(([key]) => isBuilt(key)));
}
