/** Ages such as `7D`, which streams use for their retention and for the start of a consumer. */

const UNIT_SECONDS: Readonly<Record<string, number>> = { Y: 31_536_000, M: 2_592_000, D: 86_400, h: 3600, m: 60, s: 1 };

/** Returns the milliseconds of a text such as `7D`, or null if it is not a number with one of the units. */
export function ageMsOf(text: string): number | null {
  const match = /^(\d{1,12})([YMDhms])$/.exec(text);
  return match === null ? null : Number(match[1]) * UNIT_SECONDS[match[2]!]! * 1000;
}
