/** The pages for feature flags and for the features that RabbitMQ has deprecated. */
import { api, path } from '../../api/client.ts';
import { useApi } from '../../api/use-api.ts';
import { ActionButton } from '../../components/buttons.tsx';
import { Loaded, Page } from '../../components/page.tsx';
import { type Column, Table } from '../../components/table.tsx';
import { Badge, Name } from '../../components/text.tsx';

interface Feature {
  readonly name: string;
  readonly desc: string;
}

interface FeatureFlag extends Feature {
  readonly state: string;
}

const COLUMNS: readonly Column<Feature>[] = [
  { title: 'Name', cell: ({ name }) => <Name text={name} /> },
  { title: 'Description', isWrapped: true, priority: 2, cell: ({ desc }) => desc },
];

export function FeatureFlagsPage() {
  const flags = useApi<readonly FeatureFlag[]>('feature-flags');
  const columns: readonly Column<FeatureFlag>[] = [
    ...COLUMNS,
    { title: 'State', cell: (flag) => <FlagState {...flag} /> },
  ];
  return (
    <Page title="Feature flags" api="feature-flags" command="list_feature_flags">
      <p class="admin-intro">
        The cluster enables a feature automatically as soon as every member supports it. If a feature is disabled,
        upgrade and start all members.
      </p>
      <Loaded from={flags}>
        {(rows) => <Table label="Feature flags" columns={columns} rows={rows} keyOf={({ name }) => name} />}
      </Loaded>
    </Page>
  );
}

export function DeprecatedFeaturesPage() {
  const features = useApi<readonly Feature[]>('deprecated-features');
  const used = useApi<readonly Feature[]>('deprecated-features/used').data;
  const cell = ({ name }: Feature) =>
    used && (used.some((one) => one.name === name) ? <b>in use</b> : <span class="dim">not detected</span>);
  return (
    <Page title="Deprecated features" api="deprecated-features" command="list_deprecated_features">
      <p class="admin-intro">
        RabbitMQ 3.13 has deprecated these features. Warren supports all of them. It detects their use in policies,
        queues and nodes, but not in clients.
      </p>
      <Loaded from={features}>
        {(rows) => (
          <Table
            label="Deprecated features"
            columns={[...COLUMNS, { title: 'Use', cell }]}
            rows={rows}
            keyOf={({ name }) => name}
          />
        )}
      </Loaded>
    </Page>
  );
}

function FlagState({ name, state }: FeatureFlag) {
  if (state === 'enabled') return <span>enabled</span>;
  return (
    <>
      <Badge tone="warn">{state}</Badge>{' '}
      <ActionButton
        label={`Enable ${name}`}
        run={() => api.put(path`feature-flags/${name}/enable`, {})}
        done="Feature enabled"
      >
        Enable
      </ActionButton>
    </>
  );
}
