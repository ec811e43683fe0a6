/**
 * Finds the plugins that have caused an uncaught error, by its stack. If only their files and Node.js are in it, the
 * error has interrupted no function of the broker, so the node can continue.
 */
import { sep } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { ChannelError } from '../plugin-api/index.ts';
import type { PluginPackage } from './packages.ts';

/** The file of a frame. Frames with `async` are callers that wait for a promise, and were not interrupted. */
const FRAME = /^ {4}at (?!async )(?:.*? \((.+):\d+:\d+\)|(.+):\d+:\d+)$/gm;
/** An `AbortSignal` catches the errors of its listeners, and reports them later. Its callers were not interrupted. */
const BELOW_DISPATCH = /\(node:internal\/event_target:.*/s;

/** A refusal that the broker has passed to a plugin. If nothing catches it, that plugin is to blame, whatever the stack. */
export class RefusedCall extends Error implements ChannelError {
  readonly plugin: string;
  readonly kind: string;

  constructor(plugin: string, { kind, message }: ChannelError) {
    super(message);
    this.plugin = plugin;
    this.kind = kind;
  }
}

/**
 * Returns no plugin if the error has left any other file, or only those of Node.js.
 * @param isRejection true if a promise has caught the error, so that it has not reached the callers of the plugin
 */
export function suspectsOf(error: unknown, packages: readonly PluginPackage[], isRejection = false): readonly string[] {
  if (error instanceof RefusedCall) return [error.plugin];
  if (!(error instanceof Error)) return [];
  // The message may quote a client, and look like frames.
  const stack = String(error.stack).replace(error.message, '').replace(BELOW_DISPATCH, '');
  const places = [...stack.matchAll(FRAME)].map(([, ofNamed, ofAnonymous]) => ofNamed ?? ofAnonymous ?? '');
  const files = places.filter((place) => !place.startsWith('node:')).map(pathOf);
  const ownerOf = (file: string) => packages.find(({ path }) => isWithin(file, path));
  // If Warren is installed beside a plugin, a file of their common libraries may be working for the broker.
  const usersOf = (file: string) =>
    packages.filter(
      ({ libraries }) =>
        libraries !== null && isWithin(file, libraries) && !isWithin(pathOf(import.meta.url), libraries),
    );
  const [innermost] = files;
  const isForeign = (file: string) => ownerOf(file) === undefined && usersOf(file).length === 0;
  if (innermost === undefined || (isRejection ? isForeign(innermost) : files.some(isForeign))) return [];
  // A plugin that has called the library is to blame. Without one, it can be any plugin that has this library.
  const owner = files.map(ownerOf).find((found) => found !== undefined);
  return (owner === undefined ? usersOf(innermost) : [owner]).map(({ name }) => name);
}

function pathOf(place: string): string {
  return place.startsWith('file:///') ? fileURLToPath(place) : place;
}

function isWithin(file: string, path: string): boolean {
  return file === path || file.startsWith(path + sep);
}
