/** The button that makes the retries of a queue due now. It asks first, because a failed retry uses up a delivery. */
import { href } from '../../address.ts';
import { api, path, withQuery } from '../../api/client.ts';
import { Button } from '../../components/buttons.tsx';
import { confirmAction } from '../../components/dialog.tsx';
import { toast } from '../../components/toast.tsx';
import { refusalOf } from '../../findings/permissions.ts';
import { plural } from '../../format.ts';
import type { QueueDetails, QueueName } from './types.ts';

/** `messages_delayed` includes the scheduled messages. */
export function retriesOf({ messages_delayed = 0, messages_scheduled }: QueueDetails): number {
  return messages_delayed - (messages_scheduled ?? 0);
}

/** Opens the message browser at the lane of the scheduled messages, which follows all others. */
export function scheduledHref({ vhost, name }: QueueName): string {
  return withQuery(href`queues/${vhost}/${name}/messages`, { cursor: '253.0.0' });
}

export function RetryButton({ vhost, name }: QueueName) {
  const confirmRetry = (): void =>
    confirmAction({
      title: 'Retry the delayed messages now?',
      text: (
        <p>
          They become ready at once. If they fail again, that counts against the delivery limit. Scheduled messages keep
          their time.
        </p>
      ),
      button: 'Retry now',
      kind: 'primary',
      run: async () => {
        const { released } = await api.post<{ released: number }>(path`queues/${vhost}/${name}/retry-delayed`, {});
        toast(`Released ${plural(released, 'message')}`);
      },
    });
  return (
    <Button refusal={refusalOf('configure', vhost, 'queue', name)} onClick={confirmRetry}>
      Retry now…
    </Button>
  );
}
