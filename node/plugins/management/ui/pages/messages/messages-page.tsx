/** The message browser: shows the messages of a queue or stream without changing them, and starts transfers. */

import { type Signal, useSignal } from '@preact/signals';
import { useLayoutEffect } from 'preact/hooks';
import { queryValue, setQuery } from '../../address.ts';
import { path, refresh, withQuery } from '../../api/client.ts';
import { Button } from '../../components/buttons.tsx';
import { DialogButton } from '../../components/dialog.tsx';
import { Empty, ErrorText, Section } from '../../components/page.tsx';
import { refusalOf } from '../../findings/permissions.ts';
import { formatCount, plural, sh } from '../../format.ts';
import { QueueFrame } from '../queues/queue-frame.tsx';
import { retriesOf, scheduledHref } from '../queues/retry.tsx';
import type { QueueDetails } from '../queues/types.ts';
import { deathsOf } from './deaths.ts';
import { GetMessages } from './get-messages.tsx';
import {
  commandOptions,
  currentFilter,
  type Filter,
  hasConditions,
  isSubmitted,
  MessageFilter,
  transferFilter,
  useFilterFields,
} from './message-filter.tsx';
import { MessageTable } from './message-table.tsx';
import { TransferForm, type Verb } from './transfer-form.tsx';
import type { Scope } from './transfer-requests.ts';
import { Transfers } from './transfers.tsx';
import type { QueueProps } from './types.ts';
import { type Peek, usePeek } from './use-peek.ts';

interface BrowserProps extends QueueProps {
  readonly call: string;
  readonly filter: Filter;
  readonly counts: QueueDetails;
}

export function MessagesPage({ vhost, queue }: QueueProps) {
  const filter = currentFilter();
  const call = withQuery(path`queues/${vhost}/${queue}/messages`, { ...filter, cursor: queryValue('cursor') });
  const command = sh`peek_messages -p ${vhost} ${queue} ${commandOptions(filter)}`;
  return (
    <QueueFrame vhost={vhost} name={queue} api={call} command={command} fields={['first_offset,committed_offset']}>
      {(counts) => <Browser vhost={vhost} queue={queue} call={call} filter={filter} counts={counts} />}
    </QueueFrame>
  );
}

function Browser({ call, filter, counts, ...source }: BrowserProps) {
  const peek = usePeek(call);
  const selection = useSignal<readonly string[]>([]);
  const fields = useFilterFields();
  const filterKey = JSON.stringify(filter);
  useLayoutEffect(() => {
    selection.value = [];
  }, [filterKey]);

  const { scope, words } = scopeOf(selection.value, filter, counts);
  const unclear = selection.value.length > 0 || isSubmitted(fields) ? '' : 'Choose Search first, to apply the filter.';
  const onStart = (): void => {
    selection.value = [];
  };
  const action = (verb: Verb, text: string = verb) => (
    <DialogButton
      text={text}
      title={`${verb} ${words}`}
      kind={verb === 'Return' ? 'primary' : 'plain'}
      isDisabled={peek.items.length === 0}
      refusal={refusalOf('read', source.vhost, 'queue', source.queue) || unclear}
    >
      <TransferForm {...source} verb={verb} scope={scope} hasConsumers={Boolean(counts.consumers)} onStart={onStart} />
    </DialogButton>
  );
  const isStream = counts.type === 'stream';
  return (
    <>
      {!isStream && <Transfers {...source} />}
      <MessageFilter fields={fields} isStream={isStream} />
      <div class="bar">
        {isStream ? (
          <StreamSummary {...counts} />
        ) : (
          <Summary peek={peek} filter={filter} counts={counts} selection={selection} />
        )}
        <div class="bar end">
          <Button kind="quiet" onClick={refresh}>
            Reload
          </Button>
          {!isStream && (
            <>
              {peek.items.some((message) => deathsOf(message).length > 0) && action('Return', 'Return to origin')}
              {action('Move')}
              {action('Copy')}
              {action('Delete', 'Delete messages')}
            </>
          )}
        </div>
      </div>
      {peek.items.length > 0 && (
        <MessageTable {...source} messages={peek.items} selection={isStream ? null : selection} />
      )}
      <SearchState peek={peek} filter={filter} empty={isStream ? 'No messages' : 'No ready messages'} />
      <Pager key={filterKey} next={peek.isSearching ? null : peek.next} />
      {!isStream && (
        <Section title="Get messages">
          <GetMessages {...source} counts={counts} />
        </Section>
      )}
    </>
  );
}

function StreamSummary({ messages, first_offset: first, committed_offset: last }: QueueDetails) {
  return (
    <>
      {messages !== undefined && <b>{plural(messages, 'message')}</b>}
      {Boolean(messages) && (
        <span class="dim">
          Offsets {formatCount(first)} to {formatCount(last)}
        </span>
      )}
    </>
  );
}

/** Returns the messages that an action applies to: the selected ones, or else all that match the filter. */
function scopeOf(
  ids: readonly string[],
  filter: Filter,
  counts: QueueDetails,
): { readonly scope: Scope; readonly words: string } {
  if (ids.length > 0) return { scope: { ids }, words: 'the selected messages' };
  if (hasConditions(filter)) return { scope: { filter: transferFilter(filter) }, words: 'all matching messages' };
  const kinds = ['ready', retriesOf(counts) > 0 && 'delayed', Boolean(counts.messages_scheduled) && 'scheduled'];
  return {
    scope: {},
    words: `all ${new Intl.ListFormat('en-GB').format(kinds.filter((kind) => kind !== false))} messages`,
  };
}

interface SummaryProps extends Pick<BrowserProps, 'filter' | 'counts'> {
  readonly peek: Peek;
  readonly selection: Signal<readonly string[]>;
}

function Summary({ peek, filter, counts, selection }: SummaryProps) {
  if (selection.value.length > 0) {
    return (
      <>
        <b>{plural(selection.value.length, 'message')} selected</b>
        <Button kind="quiet" onClick={() => (selection.value = [])}>
          Clear selection
        </Button>
      </>
    );
  }
  const { messages_ready: ready, messages_unacknowledged: unacknowledged = 0, messages_scheduled: scheduled } = counts;
  const delayed = retriesOf(counts);
  if (ready === undefined || peek.error !== null) return null;
  const isComplete = !peek.isSearching && peek.next === null && queryValue('cursor') === '';
  const hasRunning = unacknowledged > 0 && hasConditions(filter);
  const matches = isComplete ? plural(peek.items.length, 'match', 'matches') : 'Matches';
  return (
    <>
      <b>
        {hasConditions(filter) && `${matches} in `}
        {plural(ready, 'ready message')}
        {delayed > 0 && ` and ${formatCount(delayed)} delayed`}
        {Boolean(scheduled) && (
          <>
            {' '}
            and <a href={scheduledHref(counts)}>{formatCount(scheduled)} scheduled</a>
          </>
        )}
        {hasRunning && ` and ${formatCount(unacknowledged)} unacknowledged`}
      </b>
      <span class="dim">
        {unacknowledged > 0 && !hasRunning && `Not shown: ${formatCount(unacknowledged)} unacknowledged. `}
        Browsing does not change the queue.
      </span>
    </>
  );
}

function SearchState({ peek, filter, empty }: Pick<SummaryProps, 'peek' | 'filter'> & { readonly empty: string }) {
  if (peek.error !== null) return <ErrorText error={peek.error} />;
  if (peek.isSearching) return <p class="loading">Reading the queue…</p>;
  if (peek.items.length > 0) return null;
  if (queryValue('cursor') !== '') return <Empty title="No more messages" />;
  if (Object.keys(filter).every((name) => name === 'from'))
    return <Empty title={empty}>Choose Reload to look again.</Empty>;
  return (
    <Empty title="No message matches the filter">
      All texts but the body must match completely. All texts are case-sensitive.
    </Empty>
  );
}

/**
 * Buttons for the previous and next page. A cursor only leads forward, so the cursors of earlier pages are remembered.
 */
function Pager({ next }: { readonly next: string | null }) {
  const cursor = queryValue('cursor');
  const earlier = useSignal<readonly string[]>([]);
  if (cursor === '' && next === null && earlier.value.length === 0) return null;
  const button = (text: string, target: string | null, before: readonly string[]) => {
    const turn = (): void => {
      earlier.value = before;
      setQuery({ cursor: target });
    };
    return (
      <Button isDisabled={target === null || target === cursor} onClick={turn}>
        {text}
      </Button>
    );
  };
  return (
    <nav class="bar pager" aria-label="Pages">
      {button('First', '', [])}
      {button('Previous', earlier.value.at(-1) ?? null, earlier.value.slice(0, -1))}
      {button('Next', next, [...earlier.value, cursor])}
    </nav>
  );
}
