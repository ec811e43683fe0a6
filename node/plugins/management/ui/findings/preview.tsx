/** Shows what a change or a deletion would do. */

import type { ComponentChildren } from 'preact';
import { errorText } from '../../../../../proto/base/text/error-text.ts';
import type { Preview, PreviewedObject } from '../../../../admin/previews/preview.ts';
import { ApiError, api } from '../api/client.ts';
import { type Column, Table } from '../components/table.tsx';
import { Badge, Name } from '../components/text.tsx';
import { formatCount, plural } from '../format.ts';
import { Sentence } from './finding-text.tsx';

/** Whether a change needs a confirmation, and the contents of that dialog. */
export interface Review {
  readonly preview: Preview | null;
  readonly isSafe: boolean;
  readonly text: ComponentChildren;
  readonly button: string;
}

/** Rows in a confirmation, which should fit on the screen together with its buttons. */
const CONFIRMED_OBJECTS_MAX = 3;
const CONFIRMED_WARNINGS = ['consumers-end', 'queues-deleted'];
const BADGES = {
  problem: { tone: 'bad', children: 'Loss' },
  warning: { tone: 'warn', children: 'Warning' },
  note: { children: 'Note' },
} as const;

const COLUMNS: readonly Column<PreviewedObject>[] = [
  {
    title: 'Name',
    cell: ({ kind, name, vhost }) => (
      <>
        <Name text={name || '(AMQP default)'} />
        <div class="dim">
          {kind}
          {vhost && (
            <>
              {' '}
              in <Name text={vhost} />
            </>
          )}
        </div>
      </>
    ),
  },
  { title: 'Change', isWrapped: true, cell: (object) => <Changes {...object} /> },
];

export function PreviewResult({ preview }: { readonly preview: Preview }) {
  const { summary, effects, objects, object_count } = preview;
  return (
    <div class="preview">
      <div role="status">
        <p class="preview-summary">
          <Sentence text={summary} />
        </p>
        {effects.map(({ severity, sentence }) => (
          <p class="preview-effect" key={sentence}>
            <Badge {...BADGES[severity]} />{' '}
            <span>
              <Sentence text={sentence} />
            </span>
          </p>
        ))}
      </div>
      <Table
        label="Affected objects"
        columns={COLUMNS}
        rows={objects}
        keyOf={({ kind, vhost, name, changes }) => JSON.stringify([kind, vhost, name, changes[0]?.setting])}
        view={preview}
        empty=""
      />
      {object_count > objects.length && <p class="dim">and {formatCount(object_count - objects.length)} more</p>}
    </div>
  );
}

export function reviewOf(preview: Preview, verb: string): Review {
  const { dropped_messages: dropped, expiring_messages: expiring } = preview;
  const bound = expiring > 0 ? 'up to ' : preview.effects.some(({ code }) => code === 'unknown') ? 'at least ' : '';
  const loss = dropped + expiring > 0 && bound + plural(dropped + expiring, 'message');
  return {
    preview,
    isSafe: preview.effects.every(({ severity, code }) => severity !== 'problem' && !CONFIRMED_WARNINGS.includes(code)),
    text: <PreviewResult preview={{ ...preview, objects: preview.objects.slice(0, CONFIRMED_OBJECTS_MAX) }} />,
    button: loss ? `${verb} and drop ${loss}` : verb,
  };
}

/** Reads a preview. @param target its path below `preview/` @throws ApiError if the change would be refused */
export async function review(target: string, verb: string): Promise<Review> {
  try {
    return reviewOf(await api.get<Preview>(`preview/${target}`), verb);
  } catch (error) {
    const refusals = [400, 401, 405, 412, ...(target.endsWith('?delete=true') ? [404] : [])];
    if (error instanceof ApiError && refusals.includes(error.status)) throw error;
    // Expected: the node does not answer, or the values are too long for a URL.
    const text = `The effect is unknown, because the preview failed: ${errorText(error)}`;
    return { preview: null, isSafe: false, text, button: `${verb} without a preview` };
  }
}

function Changes({ changes, effects }: PreviewedObject) {
  return (
    <>
      {changes.length + effects.length === 0 && <span class="dim">unchanged</span>}
      {changes.map(({ setting, from, to }) => (
        <div key={setting}>
          <span class="dim">{setting}:</span> <bdi>{from ?? 'none'}</bdi> → <bdi>{to ?? 'none'}</bdi>
        </div>
      ))}
      {effects.map(({ severity, sentence }) => (
        <div key={sentence} class={severity === 'note' ? 'dim' : `is-${severity}`}>
          {sentence}
        </div>
      ))}
    </>
  );
}
