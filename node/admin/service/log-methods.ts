/** The methods of the admin service for the log of this node. */

import { AdminRefusal } from '../../base/admin-refusal.ts';
import { severity } from '../../config/settings/log.ts';
import { printable } from '../../logging/log.ts';
import { LINES_MAX, type LogLine } from '../../logging/recent-log.ts';
import { change, question, type Texts } from '../method-kinds.ts';
import type { AdminMethod } from '../operations.ts';

export const logMethods: Readonly<Record<string, AdminMethod>> = {
  TailLog: question(async ({ inspection, node }, { count }: { count: number }) => {
    const lines = await (await inspection()).log(node.name, { level: 'debug', text: '', count });
    return { lines: lines.map(formatLine) };
  }),
  FollowLog: question(({ process }, request: { fromId: number }) => {
    const { recent } = process.log;
    const fromId = request.fromId || recent.nextId;
    const lines = recent.read({ level: 'debug', text: '', count: LINES_MAX }).filter(({ id }) => id >= fromId);
    return { lines: lines.map(formatLine), nextId: recent.nextId };
  }),
  LogLocations: question(({ process }) => ({ locations: process.log.locations })),
  SetLogLevel: change(({ process }, request: Texts<'level'>) => {
    const level = severity.parse(request.level);
    if (level === null) throw new AdminRefusal('invalid', `level: expected ${severity.expected}`);
    process.log.setLevel(level);
  }),
  RotateLogs: change(({ process }) =>
    process.log.rotate().catch((fault: Error) => {
      throw new AdminRefusal('unavailable', `a log file cannot be rotated: ${fault.message}`);
    }),
  ),
};

function formatLine({ timestamp, level, text }: LogLine): string {
  return `${new Date(timestamp).toISOString()} [${level}] ${printable(text)}`;
}
