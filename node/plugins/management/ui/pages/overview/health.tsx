/** Answers "Is everything all right?" in one sentence, and lists the other findings with links to their objects. */
import type { Finding, FoundObject } from '../../../../../admin/explain/finding-types.ts';
import { href } from '../../address.ts';
import { useSteadyRows } from '../../components/steady-rows.ts';
import { Badge } from '../../components/text.tsx';
import { FindingBadge, InlineName, Sentence } from '../../findings/finding-text.tsx';

/** The response of `GET /api/explain/cluster`. */
export interface ClusterHealth {
  readonly summary: string;
  readonly findings: readonly Finding[];
}

const KINDS = { node: 'Node', queue: 'Queue', exchange: 'Exchange', task: 'Task' } as const;

export function Health({ summary, findings }: ClusterHealth) {
  const worst = findings.find(({ severity }) => severity !== 'note');
  const others = findings.filter((finding) => finding !== worst);
  const { shown, handlers } = useSteadyRows(others, keyOf, worst && keyOf(worst));
  return (
    <div class="health">
      {worst && <FindingBadge finding={worst} />}
      <h1>{worst ? <Statement finding={worst} /> : summary}</h1>
      {shown.length > 0 && (
        <ul aria-label="Other findings" {...handlers}>
          {shown.map(({ key, row, isGone }) => (
            <li key={key}>
              {isGone ? <Badge>Outdated</Badge> : <FindingBadge finding={row} />}
              <span>
                <Statement finding={row} />
              </span>
            </li>
          ))}
        </ul>
      )}
    </div>
  );
}

function Statement({ finding: { object, code, sentence, advice } }: { readonly finding: Finding }) {
  if (object === undefined) return <Sentence text={`${sentence} ${advice}`} />;
  const { kind, vhost, name } = object;
  return (
    <>
      <a href={addressOf(object) + (code === 'dead-letters-waiting' ? '/messages' : '')}>
        {KINDS[kind]} <InlineName text={name || 'amq.default'} />
      </a>
      {vhost !== '' && vhost !== '/' && <Sentence text={` in '${vhost}'`} />}: <Sentence text={sentence} />
    </>
  );
}

function addressOf({ kind, vhost, name }: FoundObject): string {
  if (kind === 'task') return '#/tasks';
  return kind === 'node' ? href`nodes/${name}` : href`${kind}s/${vhost}/${name || 'amq.default'}`;
}

/**
 * Returns a key for a finding that stays the same when its figures change. An object can have several warnings or wrong
 * bindings.
 */
function keyOf({ code, label, object, sentence, fixes }: Finding): string {
  const detail = code === 'node-warning' ? sentence : code === 'wrong-binding' ? fixes[0]?.requests : null;
  return JSON.stringify([code, object ?? label, detail]);
}
