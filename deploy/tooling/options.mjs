// Reads the command line of a script in deploy/ or bench/.
import { parseArgs } from 'node:util';

const usageError = 64;

/**
 * Returns the values of `options`, which are described as for `parseArgs`. Prints `usage` and exits for `--help`, and for
 * an unknown option or a missing value.
 */
export function readOptions(usage, options = {}) {
  return read(usage, { options }).values;
}

/** The same for a script that has only positional arguments. */
export function readArguments(usage) {
  return read(usage, { options: {}, allowPositionals: true }).positionals;
}

/** Ends a script whose options are invalid. */
export function exitWithUsage(usage) {
  console.error(usage);
  process.exit(usageError);
}

function read(usage, config) {
  let line;
  try {
    line = parseArgs({ ...config, options: { ...config.options, help: { type: 'boolean' } } });
  } catch (error) {
    exitWithUsage(`${error.message}\n${usage}`);
  }
  if (line.values.help) {
    console.log(usage);
    process.exit(0);
  }
  return line;
}
