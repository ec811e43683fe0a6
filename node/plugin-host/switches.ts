/** Starts and stops parts of a node as their plugins are enabled and disabled. */
import type { PluginOperations } from '../admin/plugin-operations.ts';
import { type Stop, Stops } from '../base/stops.ts';

interface Part {
  /** Null for a part that is always on. */
  readonly plugin: string | null;
  start(stops: Stops, isCommand: boolean): Promise<void> | void;
  /** Null while the part does not run. */
  stops: Stops | null;
}

export class Switches {
  private readonly plugins: Pick<PluginOperations, 'isEnabled' | 'subscribe'>;
  private readonly parts: Part[] = [];
  private unsubscribe: (() => void) | null = null;
  /** Changes run one after the other. */
  private changing: Promise<void> = Promise.resolve();

  constructor(plugins: Pick<PluginOperations, 'isEnabled' | 'subscribe'>) {
    this.plugins = plugins;
  }

  /** Parts start in the order in which they are added, and stop in the reverse order. */
  add(plugin: string | null, start: Part['start']): void {
    this.parts.push({ plugin, start, stops: null });
  }

  /** Adds a part that is always on, also after `start`. Returns a function that stops and removes it. */
  addLate(start: (stops: Stops) => Promise<void>): Stop {
    const part: Part = { plugin: null, start, stops: null };
    // A part that could not start is tried again by the next change, which reports its error.
    void this.inOrder(async () => {
      this.parts.push(part);
      if (this.unsubscribe !== null) await startPart(part, false);
    });
    return () =>
      this.inOrder(() => {
        this.parts.splice(this.parts.indexOf(part), 1);
        return stopPart(part);
      });
  }

  /** Starts the enabled parts, and follows the changes from then on. @throws the error of a part */
  start(): Promise<void> {
    this.unsubscribe = this.plugins.subscribe(() => this.follow(true));
    return this.follow(false);
  }

  stop(): Promise<void> {
    this.unsubscribe?.();
    this.unsubscribe = null;
    return this.follow(false);
  }

  private follow(isCommand: boolean): Promise<void> {
    const isWanted = ({ plugin }: Part): boolean =>
      this.unsubscribe !== null && (plugin === null || this.plugins.isEnabled(plugin));
    return this.inOrder(async () => {
      for (const part of this.parts.toReversed()) if (!isWanted(part)) await stopPart(part);
      for (const part of this.parts) if (isWanted(part) && part.stops === null) await startPart(part, isCommand);
    });
  }

  private inOrder(change: () => Promise<void>): Promise<void> {
    const done = this.changing.then(change);
    this.changing = done.catch(() => {}); // the caller gets the error
    return done;
  }
}

async function startPart(part: Part, isCommand: boolean): Promise<void> {
  part.stops = new Stops();
  try {
    await part.start(part.stops, isCommand);
  } catch (error) {
    await stopPart(part);
    throw error;
  }
}

async function stopPart(part: Part): Promise<void> {
  const { stops } = part;
  part.stops = null;
  await stops?.stop();
}
