// Reads the command line of a benchmark.
import { parseArgs } from 'node:util';

const usageError = 64;

/**
 * Returns the values of `options`, which are described as for `parseArgs`. Prints `usage` and exits for `--help`, and for
 * an unknown option or a missing value.
 */
export function readOptions(usage, options) {
  let values;
  try {
    ({ values } = parseArgs({ options: { ...options, help: { type: 'boolean' } } }));
  } catch (error) {
    exitWithUsage(`${error.message}\n${usage}`);
  }
  if (values.help) {
    console.log(usage);
    process.exit(0);
  }
  return values;
}

/** Ends a benchmark whose options are invalid. */
export function exitWithUsage(usage) {
  console.error(usage);
  process.exit(usageError);
}
