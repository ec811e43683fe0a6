/** The methods of the admin service for the log of this node. */

import { AdminRefusal } from '../../base/admin-refusal.ts';
import { severity } from '../../config/settings/log.ts';
import { printable } from '../../logging/log.ts';
import { LINES_MAX, type LogLine } from '../../logging/recent-log.ts';
import { numberOf, textOf } from '../admin-codec.ts';
import type { AdminMethod } from '../admin-service.ts';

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
  FollowLog: {
    kind: 'unary',
    isChange: false,
    handle: ({ process }, request) => {
      const { recent } = process.log;
      const fromId = numberOf(request, 'fromId') || recent.nextId;
      const lines = recent.read({ level: 'debug', text: '', count: LINES_MAX }).filter(({ id }) => id >= fromId);
      return { lines: lines.map(formatLine), nextId: recent.nextId };
    },
  },
  LogLocations: { kind: 'unary', isChange: false, handle: ({ process }) => ({ locations: process.log.locations }) },
  SetLogLevel: {
    kind: 'unary',
    isChange: true,
    handle: ({ process }, request) => {
      const level = severity.parse(textOf(request, 'level'));
      if (level === null) throw new AdminRefusal('invalid', `level: expected ${severity.expected}`);
      process.log.setLevel(level);
      return {};
    },
  },
  RotateLogs: {
    kind: 'unary',
    isChange: true,
    handle: async ({ process }) => {
      await process.log.rotate().catch((fault: Error) => {
        throw new AdminRefusal('unavailable', `a log file cannot be rotated: ${fault.message}`);
      });
      return {};
    },
  },
};

function formatLine({ timestamp, level, text }: LogLine): string {
  return `${new Date(timestamp).toISOString()} [${level}] ${printable(text)}`;
}
