/** The method of the admin service for the recent log of this node. */
import { printable } from '../../log.ts';
import { numberOf } from '../admin-codec.ts';
import type { AdminMethod } from '../admin-service.ts';
import type { LogLine } from './recent-log.ts';

export const logMethods: Readonly<Record<string, AdminMethod>> = {
  TailLog: {
    kind: 'unary',
    isChange: false,
    handle: async ({ inspection, node }, request) => {
      const filter = { level: 'debug', text: '', count: numberOf(request, 'count') };
      const lines = await (await inspection()).log(node.name, filter);
      return { lines: lines.map(formatLine) };
    },
  },
};

function formatLine({ timestamp, level, text }: LogLine): string {
  return `${new Date(timestamp).toISOString()} [${level}] ${printable(text)}`;
}
