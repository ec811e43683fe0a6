/** The cluster: its name and members, and the actions that concern all members. */
import { useSignal } from '@preact/signals';
import { api } from '../../api/client.ts';
import { useApi } from '../../api/use-api.ts';
import { Button } from '../../components/buttons.tsx';
import { confirmAction, DialogButton } from '../../components/dialog.tsx';
import { Form, TextField } from '../../components/form.tsx';
import { Loaded, Page, Section } from '../../components/page.tsx';
import { Name } from '../../components/text.tsx';
import { hasTag } from '../../state/user.ts';
import { NodesTable } from './nodes-table.tsx';
import { ResetStatistics } from './reset-statistics.tsx';

export function ClusterPage() {
  const cluster = useApi<{ readonly name: string }>('cluster-name');
  const actions = hasTag('administrator') && (
    <>
      <Button onClick={rebalance}>Rebalance queues…</Button>
      <ResetStatistics node={null} />
    </>
  );
  return (
    <Page title="Cluster" api="nodes" command="cluster_status">
      <Loaded from={cluster}>
        {({ name }) => (
          <div class="bar">
            <span class="dim">Name</span>
            <Name text={name} />
            {hasTag('administrator') && (
              <DialogButton text="Rename" title="Rename the cluster">
                <RenameForm current={name} />
              </DialogButton>
            )}
          </div>
        )}
      </Loaded>
      <Section title="Members" actions={actions}>
        <NodesTable />
      </Section>
    </Page>
  );
}

function RenameForm({ current }: { readonly current: string }) {
  const name = useSignal(current);
  return (
    <Form submit="Rename cluster" onSubmit={() => api.put('cluster-name', { name: name.value })} done="Cluster renamed">
      <TextField label="Name" value={name} hint="Clients get this name when they connect." isRequired />
    </Form>
  );
}

function rebalance(): void {
  confirmAction({
    title: 'Rebalance the queues?',
    text: 'The replicas and leaders of queues will be spread evenly over the zones and running nodes. Large queues continue to move in the background. Clients stay connected, and no message is lost.',
    button: 'Rebalance queues',
    kind: 'primary',
    run: () => api.post('rebalance/queues'),
    done: 'Rebalancing started',
  });
}
