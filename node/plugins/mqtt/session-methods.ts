/** The methods of the admin service for MQTT sessions. The node loads the operations with the first call. */
import { change, type InVhost, list, question } from '../../admin/method-kinds.ts';
import type { AdminMethod } from '../../admin/operations.ts';
import type { Cell } from '../../admin/table.ts';
import { count, duration, names } from '../../base/words.ts';
import type { Criteria } from './operators/selection.ts';
import type { SessionOperations } from './operators/session-operations.ts';
import type { SessionRow, SessionSurvey } from './operators/session-survey.ts';

const COLUMNS = [
  'client_id',
  'user',
  'state',
  'node',
  'offline_since',
  'expires_at',
  'subscriptions',
  'messages',
  'will',
] as const;
const PREVIEW_LINES_MAX = 1000;

type Request = Criteria & { readonly vhost: string };

export const sessionMethods = (load: () => Promise<SessionOperations>): Readonly<Record<string, AdminMethod>> => {
  const planned = async (request: Request) => {
    const { planDeletion } = await import('./operators/deletion.ts');
    const survey = (await load()).survey();
    return { survey, plan: await planDeletion(survey, await selectionIn(request), null) };
  };
  return {
    ExplainClient: question(async (_, { vhost, name }: InVhost) => (await load()).explain({ vhost, clientId: name })),
    ListMqttSessions: list((_, request: Request) => {
      const notes: string[] = [];
      async function* rows(): AsyncGenerator<readonly Cell[]> {
        const survey = (await load()).survey();
        const { sessions } = await survey.find(await selectionIn(request));
        for await (const row of survey.rowsOf(sessions)) yield cellsOf(row);
        notes.push(...silenceOf(survey));
      }
      return { columns: COLUMNS, rows: rows(), notes };
    }),
    PreviewDeleteMqttSessions: question(async (_, request: Request) => {
      const { survey, plan } = await planned(request);
      const changes = plan.rows.slice(0, PREVIEW_LINES_MAX).map((row) => lineOf(row, survey.node.clock.wallMs()));
      const effects = [`Deletes ${await lossText(plan.rows)}.`, ...silenceOf(survey)];
      return { changes, changeCount: plan.rows.length, effects };
    }),
    DeleteMqttSessions: change(async (_, request: Request) => {
      const { survey, plan } = await planned(request);
      const deleted = await (await load()).delete(survey, plan);
      const keptCount = plan.rows.length - deleted.length;
      const kept = keptCount === 0 ? [] : [`Kept ${count(keptCount, 'session')} whose client came or left meanwhile.`];
      return {
        count: deleted.length,
        summary: `Deleted ${await lossText(deleted)}.`,
        warnings: [...kept, ...silenceOf(survey)],
      };
    }),
  };
};

async function selectionIn(request: Request) {
  return (await import('./operators/selection.ts')).selectionOf([request.vhost], request);
}

function cellsOf(row: SessionRow): Cell[] {
  const iso = (atMs: number | null): string | null => (atMs === null ? null : new Date(atMs).toISOString());
  const shown = { ...row, offline_since: iso(row.offline_since), expires_at: iso(row.expires_at) };
  return COLUMNS.map((column) => shown[column]);
}

function lineOf({ client_id: id, state, offline_since: since, messages }: SessionRow, wallMs: number): string {
  const presence = since === null ? `state ${state}` : `offline for ${duration(Math.max(0, wallMs - since))}`;
  return `session '${id.slice(0, 255)}': ${presence}, ${messages === null ? 'uncounted messages' : count(messages, 'message')}`;
}

async function lossText(rows: readonly SessionRow[]): Promise<string> {
  const { sessions, connected, messages, uncounted } = (await import('./operators/deletion.ts')).lossOf(rows);
  const clients =
    connected === 0
      ? ''
      : `, and the ${connected === 1 ? 'connection' : 'connections'} of ${count(connected, 'client')}`;
  return `${count(sessions, 'session')} with ${uncounted > 0 ? 'at least ' : ''}${count(messages, 'message')}${clients}`;
}

function silenceOf({ cluster: { silentNodes } }: SessionSurvey): string[] {
  if (silentNodes.size === 0) return [];
  return [
    `No answer from ${names([...silentNodes])}. Clients there have the state unknown, or are missing if their sessions have no record.`,
  ];
}
