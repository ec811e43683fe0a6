/** Declares the settings of trace files. */
import { value } from '../../config/classic/classic-rules.ts';
import type { PluginSettings } from '../../config/plugin-settings.ts';
import { scalar } from '../../config/setting.ts';
import { byteSize, filledText } from '../../config/values.ts';

export const traceSettings = {
  traceDirectory: scalar({
    key: 'tracing.dir',
    type: filledText,
    default: null,
    defaultText: 'traces in the data directory',
    doc: 'Directory for [trace files](../operating/events-and-tracing.md#trace-files). Administrators can read and delete every `.log` file in it.',
  }),
  traceBytesMax: scalar({
    key: 'warren.tracing.max_size',
    type: byteSize,
    default: 256 * 1024 * 1024,
    unit: 'bytes',
    doc: 'Maximum size of all trace files of a node together. At this size, traces omit messages until a file is deleted.',
  }),
};

export const settings: PluginSettings = {
  title: 'Trace files',
  declared: [traceSettings],
  classic: { rabbitmq_tracing: { optionalRules: { directory: value('tracing.dir') } } },
  ignored: [{ reason: 'traces need no connection and no login', patterns: ['tracing.**'] }],
  rabbitmqKeys: `
tracing.: dir password username
`,
};
