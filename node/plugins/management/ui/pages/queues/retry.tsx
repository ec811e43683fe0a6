/** The button that makes the retries of a queue due now. It asks first, because a failed retry uses up a delivery. */
import { api, path } from '../../api/client.ts';
import { Button } from '../../components/buttons.tsx';
import { confirmAction } from '../../components/dialog.tsx';
import { toast } from '../../components/toast.tsx';
import { refusalOf } from '../../findings/permissions.ts';
import { plural } from '../../format.ts';
import type { QueueName } from './types.ts';

export function RetryButton({ vhost, name }: QueueName) {
  const confirmRetry = (): void =>
    confirmAction({
      title: 'Retry the delayed messages now?',
      text: (
        <p>
          They become ready at once. If they fail again, that counts against the delivery limit. Scheduled jobs keep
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
