/** Shows the state of a task, link, queue, node or client with the name that its findings have. */
import { shown } from '../../../../admin/states.ts';
import { Badge } from '../components/text.tsx';

export function StateBadge({ state, title = '' }: { readonly state: string; readonly title?: string }) {
  const { name, tone } = shown(state);
  return tone === null ? (
    <span class="dim" title={title}>
      {name}
    </span>
  ) : (
    <Badge tone={tone} title={title}>
      {name}
    </Badge>
  );
}
