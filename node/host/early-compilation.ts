/**
 * Makes V8 optimise functions sooner.
 *
 * A message passes many hundreds of functions, most of them once. They need several times the later processor time until
 * V8 has optimised them, which by default takes hundreds of calls. On a busy machine, or with large messages, a new node
 * would stay slow for a minute.
 */
import { setFlagsFromString } from 'node:v8';

/** Calls of a function before its first optimisation. V8's default is 400. */
const CALLS = 100;
/** Calls after a function has met a new type of object. V8's default of 500 would override the first number. */
const CALLS_AFTER_CHANGE = 50;

/** Call it after the start, whose code is not worth optimising. An embedded broker must not call it. */
export function compileEarly(): void {
  setFlagsFromString(`--invocation-count-for-maglev=${CALLS}`);
  setFlagsFromString(`--minimum-invocations-after-ic-update=${CALLS_AFTER_CHANGE}`);
}
