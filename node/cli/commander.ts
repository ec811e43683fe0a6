/** The only file that imports commander. */
export { Command, CommanderError, InvalidArgumentError, Option } from 'commander';
