/** Deletes MQTT sessions. The dialog first counts them, and the node refuses to delete more than that. */
import { api, path, type Query, withQuery } from '../../api/client.ts';
import { ActionButton } from '../../components/buttons.tsx';
import { confirmAction } from '../../components/dialog.tsx';
import { Name } from '../../components/text.tsx';
import { toast } from '../../components/toast.tsx';
import { formatCount, plural } from '../../format.ts';
import type { Loss } from './types.ts';

interface Props {
  /** The text of the button, without `…`. */
  readonly text: string;
  readonly vhost: string;
  readonly criteria: Query;
  readonly refusal?: string;
}

export function DeleteSessions({ text, vhost, criteria, refusal = '' }: Props) {
  const target = path`mqtt/sessions/${vhost}`;
  const ask = async (): Promise<void> => {
    const loss = await api.get<Loss & { client_ids: string[] }>(withQuery(`${target}/delete-preview`, criteria));
    const { sessions, connected, client_ids: ids } = loss;
    if (sessions === 0) throw new Error('No session matches.');
    confirmAction({
      title: `Delete ${plural(sessions, 'session')}?`,
      text: (
        <>
          <ul class="targets">
            {ids.map((id) => (
              <li key={id}>
                <Name text={id} />
              </li>
            ))}
            {sessions > ids.length && <li>and {formatCount(sessions - ids.length)} more</li>}
          </ul>
          <p>
            Their subscriptions and wills are deleted, and <b>{messagesOf(loss)}</b> will be lost.
            {connected > 0 && ` ${plural(connected, 'client')} will be disconnected.`}
          </p>
        </>
      ),
      button: `Delete with ${messagesOf(loss)}`,
      run: async () => {
        const guarded = withQuery(target, { ...criteria, 'max-sessions': sessions });
        const { sessions: deleted, kept } = await api.delete<Loss & { kept: number }>(guarded);
        const rest = kept === 0 ? '' : `, and kept ${formatCount(kept)} whose client came or left meanwhile`;
        toast(`Deleted ${plural(deleted, 'session')}${rest}`);
      },
    });
  };
  return (
    <ActionButton refusal={refusal} run={ask}>
      {text}…
    </ActionButton>
  );
}

function messagesOf({ messages, uncounted }: Loss): string {
  return `${uncounted > 0 ? 'at least ' : ''}${plural(messages, 'message')}`;
}
