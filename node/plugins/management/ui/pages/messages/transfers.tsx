/** The progress of the transfers from a queue, wherever they were started. A result stays until it is dismissed. */
import type { Signal } from '@preact/signals';
import { useEffect, useState } from 'preact/hooks';
import { api, path, refresh } from '../../api/client.ts';
import { useApi } from '../../api/use-api.ts';
import { ActionButton, Button } from '../../components/buttons.tsx';
import { Badge, Meter, type Tone } from '../../components/text.tsx';
import { formatCount, plural } from '../../format.ts';
import { isActive, nextProgress, transferPath } from './transfer-requests.ts';
import type { QueueProps, Transfer } from './types.ts';

export interface StartedTransfer {
  readonly transfer: Transfer;
  /** The number of messages that the user confirmed; null if the transfer was started elsewhere. */
  readonly total: number | null;
}

const STATES: Readonly<Record<Transfer['state'] | 'unknown', readonly [text: string, tone: Tone]>> = {
  running: ['Running', null],
  blocked: ['Blocked', 'warn'],
  finished: ['Finished', null],
  cancelled: ['Cancelled', null],
  failed: ['Failed', 'bad'],
  unknown: ['No answer', 'warn'],
};
const DONE = { copy: 'Copied', move: 'Moved', delete: 'Deleted' };

export function Transfers({
  vhost,
  queue,
  shown,
}: QueueProps & { readonly shown: Signal<readonly StartedTransfer[]> }) {
  const { data } = useApi<readonly Transfer[]>(path`transfers/${vhost}`);
  useEffect(() => {
    const known = shown.value.map(({ transfer }) => transfer.id);
    const found = (data ?? []).filter(
      (one) => one.queue === queue && !one.dry_run && isActive(one) && !known.includes(one.id),
    );
    if (found.length > 0) shown.value = [...shown.value, ...found.map((transfer) => ({ transfer, total: null }))];
  }, [data]);
  return (
    <>
      {shown.value.map((started) => (
        <Progress
          key={started.transfer.id}
          {...started}
          onDismiss={() => (shown.value = without(shown.value, started))}
        />
      ))}
    </>
  );
}

export function without(list: readonly StartedTransfer[], { transfer }: StartedTransfer): readonly StartedTransfer[] {
  return list.filter((other) => other.transfer.id !== transfer.id);
}

function Progress({ transfer: first, total, onDismiss }: StartedTransfer & { onDismiss(): void }) {
  const { transfer, isSilent } = useProgress(first);
  const { action, reason, unroutable } = transfer;
  const [state, tone] = STATES[isSilent ? 'unknown' : transfer.state];
  const isRunning = isActive(transfer) && !isSilent;
  const count = action === 'delete' ? transfer.removed : transfer.published;
  const amount =
    total === null || total === count
      ? plural(count, 'message')
      : `${formatCount(count)} of ${plural(total, 'message')}`;
  const done = `${DONE[action]} ${amount}.`;
  return (
    <div class="bar transfer">
      <Badge tone={tone}>{state}</Badge>
      <span role="status" aria-busy={isRunning}>
        {isRunning && total !== null ? (
          <Meter value={count} max={total}>
            {done}
          </Meter>
        ) : (
          done
        )}
        {unroutable > 0 && ` Skipped ${plural(unroutable, 'message')} that no queue would receive.`}
        {reason !== '' && ` Reason: ${reason}.`}
        {isSilent && ` If node ${transfer.node} has stopped, the transfer has ended. Start it again for the rest.`}
      </span>
      {isRunning ? (
        <ActionButton run={() => api.delete(transferPath(transfer))}>Cancel transfer</ActionButton>
      ) : (
        <Button kind="quiet" onClick={onDismiss}>
          Dismiss
        </Button>
      )}
    </div>
  );
}

/** Follows a transfer to its end, and then refreshes the page. */
function useProgress(first: Transfer) {
  const [progress, setProgress] = useState({ transfer: first, isSilent: false });
  useEffect(() => {
    if (!isActive(progress.transfer)) return;
    nextProgress(progress.transfer).then(
      (transfer) => {
        setProgress({ transfer, isSilent: false });
        if (!isActive(transfer)) refresh();
      },
      () => setProgress({ ...progress, isSilent: true }),
    );
  }, [progress]);
  return progress;
}
