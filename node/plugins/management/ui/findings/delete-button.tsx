/**
 * The button that purges or deletes objects after their previews. The node refuses to destroy other messages than those
 * that a preview has counted. The dialog then says what has happened to each object, and counts the rest again. A purge
 * leaves later messages, and a deletion fails because of them. So the dialog offers to include them.
 */

import { signal } from '@preact/signals';
import type { ComponentChildren } from 'preact';
import { errorText } from '../../../../../proto/base/text/error-text.ts';
import { ApiError, refresh, request, withQuery } from '../api/client.ts';
import { ActionButton, type ButtonProps } from '../components/buttons.tsx';
import { confirmAction } from '../components/dialog.tsx';
import { CheckField } from '../components/form.tsx';
import { ErrorText } from '../components/page.tsx';
import { sum } from '../components/table.tsx';
import { Name } from '../components/text.tsx';
import { plural } from '../format.ts';
import { review } from './preview.tsx';

interface Target {
  /** Of the DELETE request. */
  readonly path: string;
  readonly label?: ComponentChildren;
}

interface Deletion extends Pick<ButtonProps, 'kind' | 'refusal'> {
  readonly target: string | readonly Target[];
  readonly verb: keyof typeof DONE;
  /** The words between the verb and the name: `policy`, `max-queues of`. */
  readonly what: string;
  readonly name?: string;
  /** The button of the dialog, unless it names a number of messages. */
  readonly button?: string;
  /** The toast after success. */
  readonly done: string;
  onDeleted?(): void;
}

const DONE = { Delete: 'deleted', Clear: 'cleared', Purge: 'purged' } as const;
/** A purge also takes the unacknowledged messages that its preview has named, if they return. */
const ALL_MARKED = 10 ** 14;
export const INCLUDE_NEWER = 'Include messages that arrive until I confirm';

export function DeleteButton(deletion: Deletion) {
  const { target, verb, what, name, kind, refusal = '' } = deletion;
  const run = () => ask(deletion, typeof target === 'string' ? [{ path: target }] : target, []);
  return (
    <ActionButton kind={kind} refusal={refusal} run={run} {...(name && kind && { label: `${verb} ${what} ${name}` })}>
      {verb}…
    </ActionButton>
  );
}

/** @param results what the last attempt has done */
async function ask(deletion: Deletion, all: readonly Target[], results: readonly ComponentChildren[]): Promise<void> {
  const { verb, what, name, button = verb, done } = deletion;
  const outcomes = await Promise.allSettled(all.map(({ path }) => review(`${path}?delete=true`, button)));
  const reviews = outcomes.flatMap((outcome) => (outcome.status === 'fulfilled' ? outcome.value : []));
  const failures = outcomes.map((outcome) => (outcome.status === 'rejected' ? outcome.reason : null));
  if (reviews.length === 0) throw failures[0];
  const count = sum(reviews, ({ preview }) => preview?.dropped_messages);
  const isCounted = reviews.every(({ preview }) => preview?.until !== undefined) && (count > 0 || button === verb);
  const uncounted = all.length === 1 ? reviews[0]!.button : verb;
  const text = isCounted ? `${verb}${verb === 'Purge' ? '' : ' with'} ${plural(count, 'message')}` : uncounted;
  const includesNew = signal(false);
  const run = async (): Promise<unknown> => {
    for (const [i, outcome] of outcomes.entries()) {
      if (outcome.status === 'rejected') continue;
      const { until, dropped_messages: counted } = outcome.value.preview ?? {};
      const countMax = verb === 'Purge' && until ? ALL_MARKED : counted;
      const guard = until === undefined || includesNew.value ? {} : { 'max-messages': countMax, until };
      failures[i] = await request('DELETE', withQuery(all[i]!.path, guard)).then(
        () => null,
        (error) => error,
      );
    }
    refresh();
    if (failures.every((failure) => failure === null)) return deletion.onDeleted?.();
    const changed = all.filter((_, i) => failures[i] instanceof ApiError && failures[i].code === 'changed');
    if (all.length === 1 && changed.length === 0) throw failures[0];
    const lines = all.map(({ path, label = 'It' }, i) => (
      <li key={path}>
        {label} was <b>{`${failures[i] ? 'not ' : ''}${DONE[verb]}`}</b>
        {failures[i] ? `: ${errorText(failures[i])}` : '.'}
      </li>
    ));
    if (changed.length > 0) await ask(deletion, changed, lines);
    else
      confirmAction({
        title: `Not all were ${DONE[verb]}`,
        text: <ul class="targets">{lines}</ul>,
        button: 'OK',
        kind: 'primary',
        run: () => {},
      });
    return false;
  };
  const questions = outcomes.map((outcome, i) => (
    <li key={all[i]!.path}>
      {all[i]!.label}
      <div>{outcome.status === 'fulfilled' ? outcome.value.text : <ErrorText error={outcome.reason} />}</div>
    </li>
  ));
  confirmAction({
    title: [
      `${verb} ${all.length < results.length ? 'the rest' : what}`,
      name && [' ', <Name key="" text={name} />],
      '?',
    ],
    text: (
      <>
        {results.length > 0 && <ul class="targets results">{results}</ul>}
        <ul class="targets">{questions}</ul>
        {(results.length > 0 || isCounted) && <CheckField label={INCLUDE_NEWER} value={includesNew} />}
      </>
    ),
    get button() {
      return includesNew.value ? `${text} and newer ones` : text;
    },
    run,
    done,
  });
}
