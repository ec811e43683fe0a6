/** Counts the messages of a transfer before it starts, and reads its progress. */
import { isActive } from '../../../../../admin/messages/transfer-status.ts';
import { api, path, request } from '../../api/client.ts';
import type { QueueProps, Transfer } from './types.ts';

/** The fields of a transfer that choose its messages. If neither is set, it takes all messages. */
export interface Scope {
  readonly ids?: readonly string[];
  readonly filter?: object;
}

export interface CountQuestion extends QueueProps {
  readonly scope: Scope;
  readonly countMax: number;
  /** Also counts the messages that have no origin. */
  readonly isToOrigin: boolean;
}

export type Counted = Pick<Transfer, 'matched' | 'unroutable' | 'readdressed' | 'until' | 'reason'>;

/** Progress does not follow the refresh interval, because the user is waiting for it. */
const PROGRESS_MS = 500;

export function transferPath({ vhost, id }: Transfer): string {
  return path`transfers/${vhost}/${id}`;
}

/** Resolves with the state of the transfer after a pause. */
export async function nextProgress(transfer: Transfer): Promise<Transfer> {
  await new Promise((resolve) => setTimeout(resolve, PROGRESS_MS));
  return api.get(transferPath(transfer));
}

/** Counts the messages of a transfer with a dry run, which `stopped` cancels. */
export async function countMessages(question: CountQuestion, stopped: AbortSignal): Promise<Counted> {
  const { vhost, queue, scope, countMax, isToOrigin } = question;
  const source = path`queues/${vhost}/${queue}`;
  // Of all actions, only `delete` can be counted before the user has chosen a target.
  const body = { ...scope, count: countMax, dry_run: true, ...(isToOrigin && { target: { origin: true } }) };
  let dryRun = await api.query<Transfer>(`${source}/messages/${isToOrigin ? 'move' : 'delete'}`, body);
  while (isActive(dryRun) && !stopped.aborted) dryRun = await nextProgress(dryRun);
  if (isActive(dryRun)) await request('DELETE', transferPath(dryRun));
  if (dryRun.state !== 'finished') throw new Error(dryRun.reason || 'The count was cancelled.');
  return dryRun;
}
