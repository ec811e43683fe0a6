/** The button that pauses or resumes the deliveries of a queue. Pausing asks first, because it stops all consumers. */
import { api, path } from '../../api/client.ts';
import { ActionButton, Button } from '../../components/buttons.tsx';
import { confirmAction } from '../../components/dialog.tsx';
import { refusalOf } from '../../findings/permissions.ts';
import type { Queue } from './types.ts';

export function PauseButton({ queue: { vhost, name, paused } }: { readonly queue: Queue }) {
  const refusal = refusalOf('configure', vhost, 'queue', name);
  const send = (action: 'pause' | 'resume') => () => api.put(path`queues/${vhost}/${name}/${action}`, {});
  const confirmPause = (): void =>
    confirmAction({
      title: 'Pause this queue?',
      text: <p>Consumers get no messages until you resume it. Publishing, message TTL and length limits continue.</p>,
      button: 'Pause',
      kind: 'primary',
      run: send('pause'),
      done: 'Queue paused',
    });
  return paused ? (
    <ActionButton refusal={refusal} run={send('resume')} done="Queue resumed">
      Resume
    </ActionButton>
  ) : (
    <Button refusal={refusal} onClick={confirmPause}>
      Pause…
    </Button>
  );
}
