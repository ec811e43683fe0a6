/**
 * A fuzz target: one parser, the property to check, and material for inputs.
 *
 * Inputs are always bytes, so that all failures are shrunk, printed and replayed in the same way.
 */
import type { Material } from './mutate.ts';
import type { Random } from './random.ts';

/** The result of `check` if the parser refused the input with an expected error. */
export const REFUSED = -1;

export interface Target extends Material {
  readonly name: string;
  /** What is checked for each input, in a sentence. */
  readonly claim: string;
  /** Number of cases in `npm test -- --long`. Choose it so that they take about two seconds. */
  readonly casesInTests: number;
  /** Generates one input. If null, inputs are byte mutations of the corpus. */
  readonly generate: ((random: Random) => Buffer) | null;
  /** Limit of the output size: `factor` times the bytes of the input, plus `constant`. */
  readonly growth: { readonly factor: number; readonly constant: number };
  /**
   * Checks one input. Returns the size of the output (bytes, characters or values), or REFUSED.
   *
   * @throws if the claim does not hold
   */
  check(input: Buffer): number | Promise<number>;
}

/** Derives a seed from the input, so that random choices in a check are reproducible. */
export function seedOf(input: Buffer): number {
  let seed = input.length;
  for (let at = 0; at < input.length && at < 64; at++) seed = (Math.imul(seed, 31) + input[at]!) | 0;
  return seed;
}

/** Returns the result of `parse`, or null if it throws an expected error. Other errors are rethrown. */
export function refusedOr<T>(parse: () => T, isExpected: (error: unknown) => boolean): T | null {
  try {
    return parse();
  } catch (error) {
    if (isExpected(error)) return null;
    throw error;
  }
}

/** Returns true if `act` succeeds, and false if it throws an expected error. Other errors are rethrown. */
export function isTaken(act: () => void, isExpected: (error: unknown) => boolean): boolean {
  try {
    act();
    return true;
  } catch (error) {
    if (isExpected(error)) return false;
    throw error;
  }
}

/** Converts texts into entries of a mutation dictionary. */
export function words(...texts: readonly string[]): readonly Buffer[] {
  return texts.map((text) => Buffer.from(text));
}
