/**
 * Derives commands from declared operations. warrenctl contains the declarations of the core. It cannot load the code
 * of plugins, so it asks the node for theirs.
 */
import { isObject } from '../../proto/base/text/json.ts';
import { type Fields, numberOf, textField, textsOf } from '../admin/admin-codec.ts';
import { coreOperations, listOperations } from '../admin/declared/all.ts';
import type { CoreOperation, Description } from '../admin/declared/declaration.ts';
import { expected, inputOfTexts } from '../admin/declared/input.ts';
import { AdminRefusal } from '../base/admin-refusal.ts';
import type { Json, OperationField, OperationInput } from '../plugin-api/operation.ts';
import type { AdminLink } from './admin-link.ts';
import { type CliCommand, type CliWorld, type CommandContext, command } from './command.ts';
import { printRows, type Row } from './commands/command-parts.ts';
import { tableCell } from './formatters.ts';
import { type CliOptions, flagOfOwnOption, UsageMistake } from './options.ts';
import { connect } from './reach/connect.ts';

/** Maximum wait for the declarations. A mistyped command waits too, if its node does not answer. */
const ASKING_SECONDS_MAX = 10;

type NamedField = OperationField & { readonly name: string };

export const declaredCommands: readonly CliCommand[] = coreOperations.map(commandOf);

/** Returns the commands of the node's plugins. @throws LinkFault, NodeRefusal, CommandFailure, UsageMistake */
export async function askForCommands(options: CliOptions, world: CliWorld): Promise<readonly CliCommand[]> {
  const timeoutSeconds = Math.min(options.timeoutSeconds, ASKING_SECONDS_MAX);
  const { link } = await connect({ ...options, timeoutSeconds }, world);
  try {
    const descriptions: readonly Description[] = JSON.parse(await call(link, listOperations.name, { verbose: true }));
    return descriptions.map(commandOf);
  } finally {
    link.close();
  }
}

export function commandOf(operation: Description & Partial<CoreOperation>): CliCommand {
  const { name, summary, method, banner, previewBy, report, group = listOperations.group } = operation;
  const fields = Object.entries(operation.fields ?? {}).map(([key, field]) => ({ ...field, name: key }));
  const required = fields.filter(isArgument);
  const positional = [...required, ...fields.filter((field) => field.name === operation.lastArgument)];
  const flags = fields.filter((field) => field.type !== 'vhost' && !positional.includes(field)).map(usageOf);
  const hasPreview = previewBy !== undefined;
  const usage = operation.usage ?? fields.map((field) => bracketed(field)).join(' ');
  const inputOf = (args: readonly string[], options: CliOptions): OperationInput => {
    const texts = fields.flatMap((field) => {
      const own = positional.includes(field) ? args[positional.indexOf(field)] : options.own[optionOf(field)];
      const text = field.type === 'vhost' ? options.vhost : own;
      // An unset variable of a script stands for the default. A number without a default may be a guard.
      if (text === '' && typeof field.default === 'number') return [];
      return typeof text === 'string' || text === true ? [[field.name, String(text)] as const] : [];
    });
    try {
      return inputOfTexts(operation.fields ?? {}, texts);
    } catch (error) {
      throw error instanceof AdminRefusal ? new UsageMistake(error.message) : error;
    }
  };
  const isDryRun = ({ own }: CliOptions): boolean => hasPreview && own['dryRun'] === true;
  return command({
    name,
    group,
    summary,
    usage: hasPreview ? `${usage} [--dry-run]` : usage,
    details: method === undefined ? fields.map(helpOf).join('') : '',
    args: [required.length, positional.length],
    flags,
    check: (args, options) => void inputOf(args, options),
    banner: (args, options, node) => (isDryRun(options) ? null : (banner?.(inputOf(args, options), node) ?? null)),
    run: async (context) => {
      const { link, args, options } = context;
      const input = inputOf(args, options);
      if (method === undefined) return printResult(context, JSON.parse(await call(link, name, input)));
      const isPreview = isDryRun(options);
      const isInProto = isPreview ? previewBy === 'method' : (input['until'] ?? null) === null;
      const reply: Fields = isInProto
        ? await link.call(isPreview ? `Preview${method}` : method, input)
        : (JSON.parse(await call(link, name, { ...input, dry_run: isPreview })) ?? {});
      if (isPreview) return printPreview(context, reply, 'maxMessages' in input);
      const warn = (text: string): void => context.world.writeErr(`Warning: ${tableCell(text)}\n`);
      report?.(reply, context.say, warn);
      textsOf(reply, 'warnings').forEach(warn);
    },
  });
}

/** Leaves out the fields without a value, which a node of an earlier release may not know. */
async function call(link: AdminLink, name: string, input: OperationInput): Promise<string> {
  const given = Object.fromEntries(Object.entries(input).filter(([, value]) => value !== null));
  return textField(await link.call('RunOperation', { name, inputJson: JSON.stringify(given) }), 'resultJson');
}

function isArgument({ type, isRequired }: OperationField): boolean {
  return isRequired === true && type !== 'vhost';
}

/** Returns the key in `CliOptions.own`, which is in camel case. */
function optionOf({ name }: NamedField): string {
  return name.replace(/_(.)/g, (_match, letter: string) => letter.toUpperCase());
}

function usageOf(field: NamedField): string {
  if (field.type === 'vhost') return '--vhost <vhost>';
  if (isArgument(field)) return `<${field.name}>`;
  const flag = flagOfOwnOption(optionOf(field));
  // A flag without a value could not turn off a default of true.
  return field.type === 'boolean' && field.default !== true ? flag : `${flag} <${field.type}>`;
}

function bracketed(field: NamedField): string {
  return isArgument(field) ? usageOf(field) : `[${usageOf(field)}]`;
}

function helpOf(field: NamedField): string {
  const preset = field.default === undefined ? '' : `\tdefault: ${JSON.stringify(field.default)}\n`;
  return `\n${usageOf(field)}\n\t${field.summary ?? expected(field)}\n${preset}`;
}

/** Prints objects as the rows of a table, and other values as lines. */
function printResult(context: CommandContext, result: Json): void {
  const items: readonly Json[] = Array.isArray(result) ? result : [result];
  const rows: readonly Row[] = items.filter((item) => isObject(item));
  if (context.isJson) context.print(`${JSON.stringify(result)}\n`);
  else if (rows.length === items.length) printRows(context, [...new Set(rows.flatMap(Object.keys))], rows);
  else if (result !== null) context.print(items.map((item) => `${tableCell(item)}\n`).join(''));
}

/** Prints the lines of a `PreviewReply`. */
export function printPreview({ print, say, isJson }: CommandContext, reply: Fields, takesCount = false): void {
  const { until, count } = reply;
  const [effects, changes] = [textsOf(reply, 'effects'), textsOf(reply, 'changes')];
  const more = numberOf(reply, 'changeCount') - changes.length;
  if (isJson) {
    print(`${JSON.stringify({ effects, changes, more, ...(until ? { until, count } : {}) }, null, 2)}\n`);
    return;
  }
  // Names come from clients and can contain control characters.
  for (const line of [...changes, ...(more > 0 ? [`and ${more} more`] : []), ...effects]) print(`${tableCell(line)}\n`);
  if (until)
    say(
      `To spare messages that arrive from now on, add --until ${until}${takesCount ? ` --max-messages ${count}` : ''}`,
    );
  say('This was a dry run. Nothing was changed.');
}
