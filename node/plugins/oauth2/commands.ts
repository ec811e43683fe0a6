/** The commands that add a key for verifying OAuth 2 tokens. Unlike in RabbitMQ, they do not print the key. */

import { NodeRefusal } from '../../cli/admin-link.ts';
import { type CliCommand, type CliWorld, command } from '../../cli/command.ts';
import { CommandFailure, ExitCode } from '../../cli/exit-code.ts';
import type { CliOptions } from '../../cli/options.ts';

export const signingKeyCommands: readonly CliCommand[] = ['add_signing_key', 'add_uaa_key'].map((name) =>
  command({
    name,
    group: 'Access Control',
    usage: '<name> (--json <json_key> | --pem <public_key> | --pem-file <pem_file>)',
    summary: 'Adds an OAuth 2 signing key to this node until its broker restarts',
    args: 1,
    check: (_args, { own }) => {
      if (Object.keys(own).length !== 1) throw badKey('expected exactly one of --json, --pem and --pem-file');
    },
    banner: ([id]) => `Adding OAuth signing key "${id}" ...`,
    run: async ({ link, args: [id], options, world }) => {
      try {
        await link.call('AddSigningKey', { id, pemOrJson: keyOf(options, world) });
      } catch (error) {
        throw error instanceof NodeRefusal && error.kind === 'invalid' ? badKey(error.message) : error;
      }
    },
  }),
);

function keyOf({ own: { json, pem, pemFile } }: CliOptions, world: CliWorld): string {
  if (typeof pemFile !== 'string') return String(json ?? pem);
  try {
    return world.readFile(pemFile);
  } catch (fault) {
    throw badKey(`${pemFile} cannot be read: ${fault}`);
  }
}

function badKey(text: string): CommandFailure {
  return new CommandFailure(ExitCode.data, `Bad argument: ${text}`);
}
