/** The button that drops the samples of one node or of all nodes. */
import { api, path } from '../../api/client.ts';
import { Button } from '../../components/buttons.tsx';
import { confirmAction } from '../../components/dialog.tsx';

export function ResetStatistics({ node }: { readonly node: string | null }) {
  const ask = () =>
    confirmAction({
      title: `Reset the statistics of ${node ?? 'all nodes'}?`,
      text: 'The history of the charts and the totals of closed connections will be dropped. No message is lost.',
      button: 'Reset statistics',
      run: () => api.delete(node === null ? 'reset' : path`reset/${node}`),
      done: 'Statistics reset',
    });
  return <Button onClick={ask}>Reset statistics…</Button>;
}
