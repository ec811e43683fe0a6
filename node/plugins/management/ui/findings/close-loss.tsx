/** States how many queues and messages are lost if a connection is closed. */
import { plural } from '../format.ts';

export interface ClosePreview {
  readonly messages_unacknowledged: number;
  readonly queues_deleted: number;
  readonly messages_lost: number;
  readonly silent_nodes?: readonly string[];
}

export function CloseLoss({ preview }: { readonly preview: ClosePreview }) {
  const { queues_deleted, messages_lost, silent_nodes = [] } = preview;
  const queues = plural(queues_deleted, 'exclusive or auto-delete queue');
  const loss = `${queues} will be deleted with ${plural(messages_lost, 'message')}.`;
  return (
    <p class="consequence">
      {queues_deleted === 0 ? 'No queue will be deleted.' : <b>{loss}</b>}
      {silent_nodes.length > 0 && ` Queues on ${silent_nodes.join(', ')} could not be checked.`}
    </p>
  );
}
