/** Lists, adds and removes the bindings that lead to a queue or an exchange, or those that start at an exchange. */

import { useSignal } from '@preact/signals';
import { api, path } from '../../api/client.ts';
import { useApi } from '../../api/use-api.ts';
import { ArgumentsField, type Preset, useArguments } from '../../components/arguments.tsx';
import { Button } from '../../components/buttons.tsx';
import { confirmAction, DialogButton } from '../../components/dialog.tsx';
import { Form, SelectField, TextField } from '../../components/form.tsx';
import { Loaded } from '../../components/page.tsx';
import { type Column, Table } from '../../components/table.tsx';
import { Badge, Facts, Name, Pairs } from '../../components/text.tsx';
import { bindingRefusal, refusalOf } from '../../findings/permissions.ts';
import { formatCount, plural } from '../../format.ts';
import { currentUser } from '../../state/user.ts';
import { KINDS, type Kind, type Named, NameField, NameLink, pathOf } from './names.tsx';

interface Ends {
  readonly vhost: string;
  readonly source: string;
  readonly destination: string;
  readonly destination_type: Kind;
}

export interface Binding extends Ends {
  readonly routing_key: string;
  readonly arguments: object;
  readonly properties_key: string;
  readonly user: string;
  readonly suspended: boolean;
}

interface BindingsProps extends Named {
  /** The object is the source of the bindings, and not their destination. */
  readonly isSource?: boolean;
}

/** The number of rows at first, and for each "Show more". Longer lists get a filter. */
const STEP_ROWS = 25;
const PRESETS: readonly Preset[] = [{ name: 'x-match', type: 'string', hint: 'all, any, all-with-x or any-with-x' }];

const FROM: Column<Binding> = {
  title: 'From exchange',
  cell: ({ vhost, source }) => <NameLink vhost={vhost} kind="exchange" name={source} />,
};
const TO: Column<Binding> = {
  title: 'To',
  cell: ({ vhost, destination, destination_type: kind }) => (
    <>
      <NameLink vhost={vhost} kind={kind} name={destination} /> {kind === 'exchange' && <Badge>exchange</Badge>}
    </>
  ),
};
const DETAILS: readonly Column<Binding>[] = [
  {
    title: 'Routing key and arguments',
    isWrapped: true,
    cell: (binding) => (
      <>
        {binding.routing_key !== '' && (
          <code>
            <Name text={binding.routing_key} />
          </code>
        )}
        <Pairs of={binding.arguments} />{' '}
        {binding.suspended && (
          <Badge tone="warn" title="It routes nothing, because a topic permission of its user refuses its key.">
            suspended
          </Badge>
        )}
      </>
    ),
  },
  { title: 'User', isWrapped: true, priority: 2, cell: ({ user }) => user && <Name text={user} /> },
  {
    title: 'Actions',
    isTitleHidden: true,
    cell: (binding) => binding.source !== '' && <UnbindButton binding={binding} />,
  },
];

export function Bindings(props: BindingsProps) {
  const { kind, isSource = false } = props;
  const end = isSource ? '/source' : '/destination';
  const bindings = useApi<readonly Binding[]>(`${pathOf(props)}/bindings${kind === 'queue' ? '' : end}`);
  const filter = useSignal('');
  const rowsMax = useSignal(STEP_ROWS);
  const all = bindings.data ?? [];
  const found = all.filter((binding) => searchedText(binding, isSource).includes(filter.value.toLowerCase()));
  return (
    <div>
      {(all.length > STEP_ROWS || filter.value !== '') && (
        <div class="bar">
          <input
            type="search"
            aria-label="Filter bindings"
            placeholder="Filter by name or key"
            value={filter.value}
            onInput={(event) => (filter.value = event.currentTarget.value)}
          />
          <span class="dim">
            {formatCount(Math.min(found.length, rowsMax.value))} of {plural(all.length, 'binding')}
          </span>
        </div>
      )}
      <Loaded from={bindings} what={kind}>
        {() => (
          <Table
            label={`Bindings ${isSource ? 'from' : 'to'} this ${kind}`}
            columns={[isSource ? TO : FROM, ...DETAILS]}
            rows={found.slice(0, rowsMax.value)}
            keyOf={bindingPath}
            view={filter.value}
            empty={all.length === 0 ? 'No bindings' : 'No binding matches the filter'}
          />
        )}
      </Loaded>
      <div class="bar pager">
        <DialogButton
          text="Add binding"
          refusal={refusalOf(isSource ? 'read' : 'write', props.vhost, kind, props.name)}
          title={`Add a binding ${isSource ? 'from' : 'to'} this ${kind}`}
        >
          <BindForm {...props} />
        </DialogButton>
        {found.length > rowsMax.value && (
          <Button kind="quiet" onClick={() => (rowsMax.value += STEP_ROWS)}>
            Show more
          </Button>
        )}
      </div>
    </div>
  );
}

function UnbindButton({ binding }: { readonly binding: Binding }) {
  const { vhost, source, destination_type, destination, user } = binding;
  const refusal = user === currentUser.value?.name ? '' : bindingRefusal(vhost, source, destination_type, destination);
  return (
    <Button kind="quiet" refusal={refusal} onClick={() => unbind(binding)}>
      Unbind…
    </Button>
  );
}

function BindForm({ vhost, kind, name, isSource }: BindingsProps) {
  const otherKind = useSignal<Kind>(isSource ? 'queue' : 'exchange');
  const other = useSignal('');
  const routingKey = useSignal('');
  const values = useArguments();
  const bind = () => {
    const ends = isSource
      ? { vhost, source: name, destination: other.value, destination_type: otherKind.value }
      : { vhost, source: other.value, destination: name, destination_type: kind };
    return api.post(endsPath(ends), { routing_key: routingKey.value, arguments: values.read() });
  };
  return (
    <Form
      submit="Bind"
      refusal={other.value && refusalOf(isSource ? 'write' : 'read', vhost, otherKind.value, other.value)}
      onSubmit={bind}
      done="Binding added"
    >
      <div class="fields">
        {isSource && <SelectField label="Destination type" value={otherKind} options={KINDS} />}
        <NameField
          label={`${isSource ? 'To' : 'From'} ${otherKind.value}`}
          vhost={vhost}
          kind={otherKind.value}
          value={other}
          isRequired
        />
      </div>
      <TextField
        label="Routing key"
        value={routingKey}
        hint="For a topic exchange, * matches one word and # any number of words."
      />
      <ArgumentsField label="Arguments" value={values} presets={PRESETS} />
    </Form>
  );
}

function unbind(binding: Binding): void {
  const text = (
    <div class="form">
      <Facts
        items={[
          ['From exchange', <Name text={binding.source} />],
          [`To ${binding.destination_type}`, <Name text={binding.destination} />],
          ['Routing key', binding.routing_key && <Name text={binding.routing_key} />],
          ['Arguments', Object.keys(binding.arguments).length > 0 && <Pairs of={binding.arguments} />],
        ]}
      />
      <p>Queues keep their messages. New messages that match only this binding become unroutable.</p>
    </div>
  );
  const run = () => api.delete(bindingPath(binding));
  confirmAction({ title: 'Remove this binding?', text, button: 'Unbind', run, done: 'Binding removed' });
}

function endsPath({ vhost, source, destination, destination_type }: Ends): string {
  return path`bindings/${vhost}/e/${source}/${destination_type === 'queue' ? 'q' : 'e'}/${destination}`;
}

/**
 * Returns the API path of a binding. Dots in the key are encoded, because a browser would resolve the segments `.` and
 * `..`.
 */
function bindingPath(binding: Binding): string {
  return endsPath(binding) + path`/${binding.properties_key.replaceAll('.', '%2E')}`;
}

/** Returns the text that the filter searches. */
function searchedText(binding: Binding, isSource: boolean): string {
  const other = isSource ? binding.destination : binding.source;
  return `${other}\n${binding.routing_key}\n${JSON.stringify(binding.arguments)}\n${binding.user}`.toLowerCase();
}
