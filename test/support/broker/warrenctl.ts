/**
 * Runs warrenctl inside the test process, with its real files and connections. Starting `bin/warrenctl` takes much
 * longer than most commands, so only tests of the process itself do that.
 */
import { runCli } from '../../../node/cli/run.ts';
import { world } from '../../../node/host/warrenctl.ts';
import { cliCommands } from '../../../node/wiring/commands.ts';

/**
 * Returns the standard output of a command.
 * @throws Error with `code`, `stdout` and `stderr` if the exit code is not 0
 */
export async function warrenctl(words: readonly string[]): Promise<string> {
  let stdout = '';
  let stderr = '';
  const writeOut = (text: string) => void (stdout += text);
  const writeErr = (text: string) => void (stderr += text);
  const code = await runCli(words, { ...world, isTerminal: false, writeOut, writeErr }, cliCommands);
  if (code === 0) return stdout;
  throw Object.assign(new Error(`warrenctl ${words.join(' ')}: exit code ${code}\n${stderr}`), {
    code,
    stdout,
    stderr,
  });
}
