/** The samples of several objects with the same columns, added up. */
import type { Row } from './live-objects.ts';
import type { Samples } from './measured.ts';

export class SampleSum implements Samples {
  private readonly parts: readonly Samples[];

  constructor(parts: readonly Samples[]) {
    this.parts = parts;
  }

  readRates(into: Row): void {
    this.add(into, (part, row) => part.readRates(row));
  }

  /** Unknown values of an object count as 0. */
  readAt(timeMs: number, into: Row): boolean {
    let isKnown = this.parts.length === 0;
    this.add(into, (part, row) => {
      if (part.readAt(timeMs, row)) isKnown = true;
    });
    return isKnown;
  }

  private add(into: Row, read: (part: Samples, row: Row) => void): void {
    into.fill(0);
    const row = new Float64Array(into.length);
    for (const part of this.parts) {
      row.fill(0);
      read(part, row);
      for (let i = 0; i < into.length; i++) into[i]! += row[i]!;
    }
  }
}
