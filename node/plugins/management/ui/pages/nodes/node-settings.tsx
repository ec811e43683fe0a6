/** The configured settings of a node. The filter also finds settings that have their default value. */
import { useSignal } from '@preact/signals';
import { queryValue } from '../../address.ts';
import { path } from '../../api/client.ts';
import { useApi } from '../../api/use-api.ts';
import { CheckField } from '../../components/form.tsx';
import { Loaded, Section } from '../../components/page.tsx';
import { type Column, Table } from '../../components/table.tsx';
import { QueryInput } from './query-input.tsx';

interface Setting {
  readonly key: string;
  readonly value: string;
  readonly source: 'configured' | 'default';
}

const COLUMNS: readonly Column<Setting>[] = [
  { title: 'Setting', cell: ({ key }) => <code>{key}</code> },
  { title: 'Value', cell: ({ value }) => <code>{value}</code> },
  { title: 'Source', priority: 2, cell: ({ source }) => <span class="dim">{source}</span> },
];

export function NodeSettings({ name }: { readonly name: string }) {
  const settings = useApi<readonly Setting[]>(path`nodes/${name}/settings`, { isPolled: false });
  const hasDefaults = useSignal(false);
  const part = queryValue('setting').toLowerCase();
  const isComplete = hasDefaults.value || part !== '';
  const isShown = ({ key, source }: Setting) => (isComplete || source === 'configured') && key.includes(part);
  return (
    <Section title="Settings">
      <div class="bar">
        <QueryInput label="Filter settings" parameter="setting" />
        {part === '' && <CheckField label="Show defaults" value={hasDefaults} />}
      </div>
      <div class="node-settings">
        <Loaded from={settings} what="node">
          {(all) => (
            <Table
              label="Settings"
              columns={COLUMNS}
              rows={all.filter(isShown)}
              keyOf={({ key }) => key}
              view={`${isComplete} ${part}`}
              empty={isComplete ? 'No setting matches the filter' : 'All settings have their default values'}
            />
          )}
        </Loaded>
      </div>
    </Section>
  );
}
