/** warrenctl commands for the traces and trace files of a node. rabbitmqctl has no equivalent. */
import { messagesOf, numberOf, textField } from '../../admin/admin-codec.ts';
import { type CliCommand, command } from '../../cli/command.ts';
import { UsageMistake } from '../../cli/options.ts';

const group = 'Tracing';

/** @param field the list in the reply of ListTraces */
function listCommand(
  name: string,
  summary: string,
  field: string,
  texts: readonly string[],
  count: string,
): CliCommand {
  return command({
    name,
    group,
    usage: '[--no-table-headers]',
    summary,
    run: async ({ link, table }) => {
      const rows = messagesOf(await link.call('ListTraces', {}), field);
      table.begin([...texts, count]);
      for (const row of rows) table.row([...texts.map((column) => textField(row, column)), numberOf(row, count)]);
      table.end();
    },
  });
}

export const traceCommands: readonly CliCommand[] = [
  command({
    name: 'start_trace',
    group,
    usage: '[--vhost <vhost>] [--format text|json] <name> [<pattern> [<max payload bytes>]]',
    summary: "Writes the messages of this node's clients to the file <name>.log",
    args: [1, 3],
    check: ([, , bytes = '0']) => {
      if (!/^\d{1,9}$/.test(bytes)) throw new UsageMistake(`${bytes}: expected a number of payload bytes`);
    },
    banner: ([name], { vhost }) => `Starting trace "${name}" in vhost "${vhost}" ...`,
    run: async ({ link, args: [name, pattern = '#', bytes], options: { vhost, own } }) => {
      const limit = bytes === undefined ? {} : { payloadBytesMax: Number(bytes) };
      await link.call('StartTrace', { vhost, name, pattern, format: own['format'] ?? 'text', ...limit });
    },
  }),
  command({
    name: 'stop_trace',
    group,
    usage: '[--vhost <vhost>] <name>',
    summary: 'Stops a trace and keeps its file',
    args: 1,
    banner: ([name], { vhost }) => `Stopping trace "${name}" in vhost "${vhost}" ...`,
    run: ({ link, args: [name], options: { vhost } }) => link.call('StopTrace', { vhost, name }),
  }),
  listCommand(
    'list_traces',
    'Lists the traces of this node',
    'traces',
    ['vhost', 'name', 'pattern', 'format', 'state'],
    'dropped',
  ),
  listCommand('list_trace_files', 'Lists the trace files of this node', 'files', ['name'], 'size'),
  command({
    name: 'delete_trace_file',
    group,
    usage: '<file>',
    summary: 'Deletes a trace file',
    args: 1,
    banner: ([name]) => `Deleting trace file "${name}" ...`,
    run: ({ link, args: [name] }) => link.call('DeleteTraceFile', { name }),
  }),
];
