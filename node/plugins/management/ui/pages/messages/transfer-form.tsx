/**
 * The dialog that copies, moves, returns or deletes messages. It counts them first, and the transfer leaves out the
 * messages that arrive afterwards. A dialog starts at most one transfer, even if its request is sent again.
 */
import { useSignal } from '@preact/signals';
import { useEffect, useState } from 'preact/hooks';
import { api, newRequestId, path } from '../../api/client.ts';
import { Button } from '../../components/buttons.tsx';
import { Form, SelectField, TextField } from '../../components/form.tsx';
import { useSettled } from '../../components/list-controls.tsx';
import { ErrorText } from '../../components/page.tsx';
import { Badge } from '../../components/text.tsx';
import { plural } from '../../format.ts';
import { KINDS, type Kind, NameField } from '../exchanges/names.tsx';
import { follow } from './followed-transfers.tsx';
import { type Counted, type CountQuestion, countMessages, type Scope } from './transfer-requests.ts';
import type { QueueProps, Transfer } from './types.ts';

const VERBS = {
  Return: { action: 'move', effect: 'will go back to the queue of origin, with all headers.' },
  Move: { action: 'move', effect: 'will be removed from this queue when the target has confirmed the copy.' },
  Copy: { action: 'copy', effect: 'will be copied. This queue does not change.' },
  Delete: { action: 'delete', effect: 'will be lost, and not dead-lettered. This cannot be undone.' },
} as const;
/**
 * The default rate for returning dead letters, in messages per second. Their consumers have already failed once, so a
 * burst is avoided.
 */
const RETURN_RATE = '100';

export type Verb = keyof typeof VERBS;

interface TransferFormProps extends QueueProps {
  readonly verb: Verb;
  readonly scope: Scope;
  readonly hasConsumers: boolean;
  onStart(): void;
}

export function TransferForm({ vhost, queue, verb, scope, hasConsumers, onStart }: TransferFormProps) {
  const { action, effect } = VERBS[verb];
  const isToOrigin = verb === 'Return';
  const limit = useSignal('');
  const rate = useSignal(isToOrigin ? RETURN_RATE : '');
  const { target, fields } = useTarget(vhost, verb);
  const countMax = limit.value === '' ? Number.MAX_SAFE_INTEGER : Number(limit.value);
  const round = useSignal(0);
  const wasSent = useSignal(false);
  const { counted, error } = useCount({ vhost, queue, scope, countMax, isToOrigin }, round.value);
  const [requestId] = useState(newRequestId);
  const { matched = 0, unroutable = 0, readdressed = 0, until } = counted ?? {};
  const total = matched - unroutable;

  const start = async (): Promise<void> => {
    const body = {
      ...scope,
      ...(target && { target }),
      count: matched,
      until,
      request_id: requestId,
      rate: rate.value === '' ? null : Number(rate.value),
    };
    const call = path`queues/${vhost}/${queue}/messages/${action}`;
    follow(await api.post<Transfer>(call, body).finally(() => (wasSent.value = true)), total);
    onStart();
  };
  const countAgain = (): void => {
    round.value++;
    wasSent.value = false;
  };
  return (
    <Form
      submit={counted === null ? verb : `${verb} ${plural(total, 'message')}`}
      kind={verb === 'Delete' ? 'danger' : 'primary'}
      isDisabled={total === 0}
      onSubmit={start}
      actions={(wasSent.value || error !== null) && <Button onClick={countAgain}>Count again</Button>}
      key={round.value}
    >
      <p role="status">
        {counted === null ? (
          error === null && 'Counting messages…'
        ) : (
          <>
            <b>{plural(total, 'message')}</b> {effect}
          </>
        )}
        {counted?.reason && ` Note: ${counted.reason}.`}
        {unroutable > 0 && ` ${plural(unroutable, 'message')} without an existing queue of origin will stay here.`}
      </p>
      {readdressed > 0 && (
        <p role="status">
          <Badge tone="warn">New routing key</Badge> Consumers will see the name of the queue as the routing key of{' '}
          {plural(readdressed, 'message')}: you may not publish to the former exchange with the former key, or that
          exchange is gone.
        </p>
      )}
      <ErrorText error={error} />
      {fields}
      <div class="fields">
        <TextField label="Only the first" type="number" min={1} placeholder="all" value={limit} />
        {verb !== 'Delete' && (
          <TextField label="Messages per second" type="number" min={1} placeholder="unlimited" value={rate} />
        )}
      </div>
      {hasConsumers && action === 'move' && (
        <p class="dim">
          This queue has consumers. A message that they receive during the move can also reach the target.
        </p>
      )}
    </Form>
  );
}

/** Returns the target of the request, and the fields in which the user chooses it. */
function useTarget(vhost: string, verb: Verb) {
  const kind = useSignal<Kind>('queue');
  const name = useSignal('');
  const routingKey = useSignal('');
  if (verb === 'Delete') return { target: null, fields: null };
  if (verb === 'Return') return { target: { origin: true }, fields: null };
  const isExchange = kind.value === 'exchange';
  const fields = (
    <div class="fields">
      <SelectField label="Target type" value={kind} options={KINDS} />
      <NameField label={`To ${kind.value}`} vhost={vhost} kind={kind.value} value={name} isRequired />
      {isExchange && <TextField label="Routing key" placeholder="unchanged" value={routingKey} />}
    </div>
  );
  const hasKey = isExchange && routingKey.value !== '';
  return { target: { [kind.value]: name.value, ...(hasKey && { routing_key: routingKey.value }) }, fields };
}

/** Counts the messages of the transfer. Both results are null until the count for the current input has arrived. */
function useCount(
  question: CountQuestion,
  round: number,
): { readonly counted: Counted | null; readonly error: unknown } {
  const key = JSON.stringify([question, round]);
  const isValid = Number.isSafeInteger(question.countMax) && question.countMax > 0;
  const isSettled = useSettled(key) === key;
  const [answer, setAnswer] = useState<{ key: string; counted: Counted | null; error: unknown } | null>(null);
  useEffect(() => {
    if (!isSettled || !isValid) return undefined;
    const stop = new AbortController();
    const show = (counted: Counted | null, error: unknown) => stop.signal.aborted || setAnswer({ key, counted, error });
    countMessages(question, stop.signal).then(
      (counted) => show(counted, null),
      (error) => show(null, error),
    );
    return () => stop.abort();
  }, [key, isSettled]);
  if (!isValid) return { counted: null, error: new Error('Only the first: expected a whole number of at least 1.') };
  return answer?.key === key ? answer : { counted: null, error: null };
}
