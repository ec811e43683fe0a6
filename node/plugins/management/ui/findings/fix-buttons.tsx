/** Buttons for the fixes that the user may apply. Each one shows its consequences before it sends its requests. */

import type { Finding, Fix } from '../../../../admin/explain/finding-types.ts';
import { navigate } from '../address.ts';
import { refresh, request } from '../api/client.ts';
import { Button } from '../components/buttons.tsx';
import { confirmAction } from '../components/dialog.tsx';
import { currentUser, hasTag } from '../state/user.ts';
import { CloseLoss } from './close-loss.tsx';
import { Sentence } from './finding-text.tsx';
import { bindingRefusal, refusalOf } from './permissions.ts';

const DESTRUCTIVE: readonly Fix['action'][] = ['close-connection', 'enable-features', 'remove-node'];

/** @param isFirst the first fix gets the primary button of the page, unless it is destructive and the finding is no problem */
export function FixButtons({ finding, isFirst }: { readonly finding: Finding; readonly isFirst: boolean }) {
  const { fixes, severity } = finding;
  const isRecommended = (fix: Fix): boolean =>
    isFirst && fix === fixes[0] && (severity === 'problem' || !DESTRUCTIVE.includes(fix.action));
  const allowed = fixes.filter(
    ({ requests, tag, owner }) => requests.length > 0 && (hasTag(tag) || owner === currentUser.value?.name),
  );
  if (allowed.length === 0) return null;
  return (
    <div class="bar">
      {allowed.map((fix) => (
        <Button
          key={fix.action + fix.requests[0]!.body}
          kind={isRecommended(fix) ? 'primary' : 'plain'}
          refusal={fixRefusal(fix)}
          onClick={() => confirmFix(fix)}
        >
          {fix.label}…
        </Button>
      ))}
    </div>
  );
}

/** Only fixes that change a binding or resume deliveries need permissions besides a tag. */
function fixRefusal({ action, requests }: Fix): string {
  const { path, body } = requests[0]!;
  const segments = belowApi(path).split('/').map(decodeURIComponent);
  if (action === 'resume-group') return refusalOf('configure', segments.at(-1)!, 'queue', JSON.parse(body).queue);
  const [list, vhost = '', queue = '', source = '', kind, destination = ''] = segments;
  if (action === 'resume') return refusalOf('configure', vhost, 'queue', queue);
  return list === 'bindings' ? bindingRefusal(vhost, source, kind === 'q' ? 'queue' : 'exchange', destination) : '';
}

function confirmFix(fix: Fix): void {
  confirmAction({
    title: `${fix.label}?`,
    text: (
      <>
        {fix.consequences.map((text) => (
          <p class="consequence" key={text}>
            <Sentence text={text} />
          </p>
        ))}
        {fix.action === 'close-connection' && <CloseLoss target={belowApi(fix.requests[0]!.path)} />}
      </>
    ),
    button: fix.label,
    kind: DESTRUCTIVE.includes(fix.action) ? 'danger' : 'primary',
    run: () => apply(fix).finally(refresh),
    done: 'Fix applied',
  });
}

function belowApi(path: string): string {
  return path.slice('/api/'.length);
}

async function apply({ action, requests }: Fix): Promise<void> {
  for (const { method, path, body } of requests) {
    await request(method, belowApi(path), body === '' ? {} : { body: JSON.parse(body) });
  }
  if (action === 'remove-node') navigate('#/'); // a removed node has no page
}
