/**
 * `eval` for the two Erlang expressions that tools depend on: the password check of Puppet's module, and the startup probe
 * of RabbitMQ's cluster operator. The expressions are recognised by their text. Nothing is executed.
 */
import { flagOf, numberOf, textField } from '../../admin/admin-codec.ts';
import { parseErlangTerm } from '../../config/classic/erlang-terms.ts';
import { type CliCommand, type CommandContext, command } from '../command.ts';
import { CommandFailure, ExitCode } from '../exit-code.ts';

const CLUSTER_SIZE = /^rabbit_nodes:reached_target_cluster_size\(\s*\)\s*\.$/;
const LOGIN =
  /^rabbit_access_control:check_user_pass_login\(\s*list_to_binary\(("(?:[^"\\]|\\.)*")\)\s*,\s*list_to_binary\(("(?:[^"\\]|\\.)*")\)\s*\)\s*\.$/s;

export const evalCommand: CliCommand = command({
  name: 'eval',
  group: 'Nodes',
  usage: '<expression>',
  summary:
    'Answers rabbit_access_control:check_user_pass_login and rabbit_nodes:reached_target_cluster_size, for tools',
  args: [0, Infinity],
  check: ([expression = '']) => void questionOf(expression),
  run: async ({ link, args: [expression = ''], print }) => print(`${await questionOf(expression)(link)}\n`),
});

/** Returns a function that asks the node and gives the result as an Erlang term. @throws CommandFailure */
function questionOf(expression: string): (link: CommandContext['link']) => Promise<string> {
  if (CLUSTER_SIZE.test(expression.trim())) {
    return async (link) => {
      const size = await link.call('ClusterSize', {});
      return String(numberOf(size, 'members') >= numberOf(size, 'target'));
    };
  }
  const [name = null, password = null] = LOGIN.exec(expression.trim())?.slice(1).map(stringOf) ?? [];
  if (name === null || password === null) {
    const advice = "Warren runs no Erlang code; 'help eval' names the two expressions that it answers";
    throw new CommandFailure(ExitCode.unavailable, `Error: this expression is not available. ${advice}.`, true);
  }
  return async (link) => {
    const reply = await link.call('CheckPassword', { name, password });
    const user = `<<${JSON.stringify(name)}>>`;
    if (flagOf(reply, 'isAccepted')) return `{ok,{user,${user}}}`;
    return `{refused,${user},${JSON.stringify(textField(reply, 'reason'))},[]}`;
  };
}

/** Returns the text of an Erlang string, or null if it has an invalid escape. */
function stringOf(literal: string): string | null {
  try {
    const term = parseErlangTerm(`${literal}.`);
    return term?.type === 'string' ? term.value : null;
  } catch {
    return null; // a refusal of the parser
  }
}
