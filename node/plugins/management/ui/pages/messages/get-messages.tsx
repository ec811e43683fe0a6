/** Takes messages from the head of a queue as a consumer would, and shows them. */

import { useSignal } from '@preact/signals';
import { api, path } from '../../api/client.ts';
import { confirmAction } from '../../components/dialog.tsx';
import { Form, SelectField, TextField } from '../../components/form.tsx';
import { refusalOf } from '../../findings/permissions.ts';
import { review } from '../../findings/preview.tsx';
import { plural } from '../../format.ts';
import type { QueueDetails } from '../queues/types.ts';
import { MessageView } from './message-view.tsx';
import type { Message, QueueProps } from './types.ts';

const MODES = [
  ['ack_requeue_true', 'Nack and requeue'],
  ['reject_requeue_true', 'Reject and requeue'],
  ['ack_requeue_false', 'Acknowledge and remove'],
  ['reject_requeue_false', 'Reject and dead-letter'],
] as const;

type Mode = (typeof MODES)[number][0];

/** The consequences of the modes that remove messages. */
const LOSSES: Partial<Record<Mode, string>> = {
  ack_requeue_false: 'The messages will be shown here once, and then they are lost.',
  reject_requeue_false: 'The messages will be dead-lettered. Those that reach no queue may be lost.',
};
const COUNT_MAX = 1000;

export function GetMessages({ vhost, queue, counts }: QueueProps & { readonly counts: QueueDetails }) {
  const mode = useSignal<Mode>('ack_requeue_true');
  const count = useSignal('1');
  const taken = useSignal<readonly Message[] | null>(null);
  const loss = LOSSES[mode.value];

  // Bodies are not truncated, because the response may have the only copy.
  const get = async (): Promise<void> => {
    const body = { ackmode: mode.value, count: Number(count.value), encoding: 'auto', decode: true };
    taken.value = await api.post<readonly Message[]>(path`queues/${vhost}/${queue}/get`, body);
  };
  const submit = async (): Promise<false> => {
    const button = `Remove up to ${plural(Number(count.value), 'message')}`;
    const preview = path`queues/${vhost}/${queue}/reject?count=${count.value}`;
    const question = mode.value === 'reject_requeue_false' ? await review(preview, 'Reject') : { text: loss, button };
    if (loss === undefined) await get();
    else confirmAction({ ...question, title: `${button} from the queue?`, run: get });
    return false;
  };
  return (
    <>
      <Form
        submit={loss === undefined ? 'Get messages' : 'Get messages…'}
        kind="plain"
        refusal={refusalOf('read', vhost, 'queue', queue)}
        onSubmit={submit}
      >
        <p class="dim">
          Takes messages from the head of the queue, as a consumer does. {loss ?? 'They will be marked as redelivered.'}
        </p>
        <div class="fields">
          <SelectField label="Ack mode" value={mode} options={MODES} />
          <TextField label="Number of messages" type="number" min={1} max={COUNT_MAX} value={count} isRequired />
        </div>
      </Form>
      <p class="taken" role="status">
        {taken.value && (taken.value.length === 0 ? whyNone(counts) : `Got ${plural(taken.value.length, 'message')}.`)}
      </p>
      {taken.value?.map((message, index) => (
        <article class="taken" key={message} aria-label={`Message ${index + 1}`}>
          <MessageView vhost={vhost} message={message} fileName={`message-${index + 1}`} />
        </article>
      ))}
    </>
  );
}

function whyNone({ state, messages_ready: ready }: QueueDetails): string {
  if (state === 'paused') return 'Got no message, because the queue is paused.';
  return ready === 0 ? 'The queue has no ready messages.' : 'Got no message: the queue had none that it could deliver.';
}
