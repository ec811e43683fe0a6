/** Prints the results of `migrate` and `upgrade check`, as text or as JSON. */
import type { CommandContext } from '../../cli/command.ts';
import { tableCell } from '../../cli/formatters.ts';
import type { Finding } from './review.ts';

export function show<Result>(
  context: CommandContext,
  result: Result,
  linesOf: (result: Result) => readonly string[],
): void {
  context.print(context.isJson ? `${JSON.stringify(result)}\n` : `${linesText(linesOf(result))}\n`);
}

/** Names come from clients and can contain control characters. */
export function linesText(lines: readonly string[]): string {
  return lines.map((line) => tableCell(line)).join('\n');
}

export function section(title: string, lines: readonly string[]): readonly string[] {
  return lines.length === 0 ? [] : ['', title, ...lines.map((line) => `  ${line}`)];
}

export function findingSection(title: string, findings: readonly Finding[]): readonly string[] {
  return section(
    title,
    findings.flatMap(({ text, names, count, remedy }) => [
      `- ${text}`,
      `  ${names.join(', ')}${count > names.length ? ` and ${count - names.length} more` : ''}`,
      `  Remedy: ${remedy}`,
    ]),
  );
}
