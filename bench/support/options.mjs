// Reads the command line of a benchmark.
export { exitWithUsage, readArguments, readOptions } from '../../deploy/tooling/options.mjs';
