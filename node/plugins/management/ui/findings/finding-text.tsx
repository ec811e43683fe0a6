/** The label and the sentences of a finding. */
import type { Finding } from '../../../../admin/explain/finding-types.ts';
import { Badge, Spaced } from '../components/text.tsx';

const TONES = { problem: 'bad', warning: 'warn', note: null } as const;
const NAME_LENGTH_MAX = 60;

export function FindingBadge({ finding }: { readonly finding: Finding }) {
  return <Badge tone={TONES[finding.severity]}>{finding.label}</Badge>;
}

/** A sentence of the server. Its quoted names are isolated, so that right-to-left text does not reorder it. */
export function Sentence({ text }: { readonly text: string }) {
  const parts = text.split(/(?<=(?:^|\s)')([^']+)(?=')/);
  return <>{parts.map((part, i) => (i % 2 === 0 ? part : <InlineName key={part} text={part} />))}</>;
}

/** A name that wraps with the text around it. The middle of a long name is left out. */
export function InlineName({ text }: { readonly text: string }) {
  const letters = [...text];
  if (letters.length <= NAME_LENGTH_MAX)
    return (
      <bdi>
        <Spaced text={text} />
      </bdi>
    );
  const kept = NAME_LENGTH_MAX / 3;
  return <bdi title={text}>{`${letters.slice(0, kept).join('')}…${letters.slice(-kept).join('')}`}</bdi>;
}
