/** Collects the functions that stop the parts of something, and calls them in the reverse order of their start. */

export type Stop = () => Promise<void> | void;

export class Stops {
  private readonly stops: Stop[] = [];

  add(stop: Stop): void {
    this.stops.push(stop);
  }

  /** Adds a part that has started, and returns it. */
  own<Part extends { stop: Stop }>(part: Part): Part {
    this.add(() => part.stop());
    return part;
  }

  async stop(): Promise<void> {
    for (let stop = this.stops.pop(); stop !== undefined; stop = this.stops.pop()) await stop();
  }
}
