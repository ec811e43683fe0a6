/** The filter of the message browser. It is kept in the address, under the names of the parameters of a peek. */
import { type Signal, useSignal } from '@preact/signals';
import { useLayoutEffect } from 'preact/hooks';
import { queryValue, setQuery } from '../../address.ts';
import { Button } from '../../components/buttons.tsx';
import { TextField } from '../../components/form.tsx';
import { DEFAULT_EXCHANGE, titleOf } from '../exchanges/names.tsx';

const CONDITIONS = [
  'from',
  'body',
  'routing_key',
  'header',
  'exchange',
  'group',
  'message_id',
  'correlation_id',
] as const;

type Condition = (typeof CONDITIONS)[number];
type FilterFields = Readonly<Record<Condition, Signal<string>>>;
/** Has only the conditions that are set. */
export type Filter = Readonly<Partial<Record<Condition, string>>>;

export function currentFilter(): Filter {
  return Object.fromEntries(
    CONDITIONS.filter((name) => queryValue(name) !== '').map((name) => [name, queryValue(name)]),
  );
}

export function hasConditions(filter: Filter): boolean {
  return Object.keys(filter).length > 0;
}

/** Returns the filter as the body of a transfer expects it. */
export function transferFilter({ header, ...others }: Filter): object {
  if (header === undefined) return others;
  const [name = '', ...value] = header.split('=');
  return { ...others, headers: { [name]: value.length === 0 ? null : value.join('=') } };
}

/** Returns the filter as options of warrenctl. */
export function commandOptions(filter: Filter): readonly string[] {
  return Object.entries(filter).flatMap(([name, text]) => [`--${name.replace('_', '-')}`, text]);
}

/** A time without a zone is in that of the browser, like the times on the page. Other texts stay as they are. */
function withZone(start: string): string {
  const [, date, time = '00:00'] = /^(\d{4}-\d\d-\d\d)(?:[ T]([\d:.]+))?$/.exec(start) ?? [];
  return (date && new Date(`${date}T${time}`).toJSON()) || start;
}

/** Converts what the user may have copied from the page. */
function conditionOf(name: Condition, text: string): string {
  if (name === 'from') return withZone(text.trim());
  if (name === 'message_id' || name === 'correlation_id') return text.trim();
  if (name === 'header') return text.replace(/^([^=]*?): /, '$1=');
  return name === 'exchange' && text === titleOf('') ? DEFAULT_EXCHANGE : text;
}

/** Returns the texts in the form. They follow the filter in the address. */
export function useFilterFields(): FilterFields {
  const filter = currentFilter();
  const fields = {
    from: useSignal(''),
    body: useSignal(''),
    routing_key: useSignal(''),
    header: useSignal(''),
    exchange: useSignal(''),
    group: useSignal(''),
    message_id: useSignal(''),
    correlation_id: useSignal(''),
  };
  useLayoutEffect(() => {
    for (const name of CONDITIONS) fields[name].value = filter[name] ?? '';
  }, [JSON.stringify(filter)]);
  return fields;
}

/** Returns false if the form shows another filter than the one that applies. */
export function isSubmitted(fields: FilterFields): boolean {
  return CONDITIONS.every((name) =>
    [fields[name].value, conditionOf(name, fields[name].value)].includes(queryValue(name)),
  );
}

/**
 * The fields of the filter. A search can read the whole queue, so it starts with Enter and not while the user types.
 */
export function MessageFilter({ fields, isStream }: { readonly fields: FilterFields; readonly isStream?: boolean }) {
  const filter = currentFilter();
  const apply = (enteredText: (name: Condition) => string): void =>
    setQuery({ ...Object.fromEntries(CONDITIONS.map((name) => [name, enteredText(name)])), cursor: null });
  const submit = (event: Event): void => {
    event.preventDefault();
    apply((name) => conditionOf(name, fields[name].value));
  };
  return (
    <form class="fields message-filter" aria-label="Filter messages" onSubmit={submit}>
      {isStream && (
        <TextField
          label="From"
          value={fields.from}
          placeholder="offset, 1h or 2026-01-31 12:00"
          suggestions={['first', 'last', '5m', '1h', '1D']}
        />
      )}
      <TextField label="Body contains" type="search" value={fields.body} />
      <TextField label="Routing key" value={fields.routing_key} />
      <TextField label="Header" value={fields.header} placeholder="name or name=value" />
      <TextField label="Exchange" value={fields.exchange} />
      {!isStream && <TextField label="Group" value={fields.group} />}
      <TextField label="Message id" value={fields.message_id} />
      <TextField label="Correlation id" value={fields.correlation_id} />
      <div class="bar">
        <button type="submit">Search</button>
        {hasConditions(filter) && (
          <Button kind="quiet" onClick={() => apply(() => '')}>
            Clear
          </Button>
        )}
      </div>
    </form>
  );
}
