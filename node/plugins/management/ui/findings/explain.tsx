/** Shows the findings about one object: problems and warnings with evidence and fixes, then the notes. */
import type { Finding } from '../../../../admin/explain/finding-types.ts';
import { useApi } from '../api/use-api.ts';
import { CopyButton } from '../components/buttons.tsx';
import { Loaded } from '../components/page.tsx';
import { type Fact, Facts } from '../components/text.tsx';
import { plural } from '../format.ts';
import { FindingBadge, Sentence } from './finding-text.tsx';
import { FixButtons } from './fix-buttons.tsx';
import './findings.css';

/**
 * @param path such as `explain/queue/%2F/orders`
 * @param showsNotes unfolds the notes, for a page that has no other details
 */
export function Explain({ path, showsNotes = false }: { readonly path: string; readonly showsNotes?: boolean }) {
  const explanation = useApi<{ readonly findings: readonly Finding[] }>(path);
  if (explanation.error?.status === 404) return null; // the page says that the object does not exist
  return (
    <Loaded from={explanation}>{({ findings }) => <Findings findings={findings} showsNotes={showsNotes} />}</Loaded>
  );
}

/** @param findings in order of severity. A note is shown in full if it is the first finding, or has a fix. */
function Findings({ findings, showsNotes }: { readonly findings: readonly Finding[]; readonly showsNotes: boolean }) {
  const main = findings.filter(({ severity, fixes }, i) => i === 0 || severity !== 'note' || fixes.length > 0);
  const notes = findings.filter((finding) => !main.includes(finding));
  return (
    <section class="explain" aria-label="Explanation">
      {main.map((finding, i) => (
        <MainFinding key={finding.code} finding={finding} isFirst={i === 0} />
      ))}
      {notes.length > 0 && (
        <details class="notes" open={showsNotes || undefined}>
          <summary>{plural(notes.length, 'note')}</summary>
          {notes.map(({ code, sentence, evidence, advice }) => (
            <div class="note" key={code}>
              <p>
                <Sentence text={sentence} />
              </p>
              <Lines texts={advice === '' ? evidence : [...evidence, advice]} />
            </div>
          ))}
        </details>
      )}
    </section>
  );
}

function MainFinding({ finding, isFirst }: { readonly finding: Finding; readonly isFirst: boolean }) {
  const { severity, sentence, evidence, advice, fixes } = finding;
  const facts: readonly Fact[] = [
    ['Evidence', evidence.length > 0 && <Lines texts={evidence} />],
    ['What to do', advice && <Sentence text={advice} />],
    ...fixes.map(({ label, command }): Fact => [label, command && <Command text={command} />]),
  ];
  return (
    <div class="finding">
      {severity !== 'note' && <FindingBadge finding={finding} />}
      <p class="sentence">
        <Sentence text={sentence} />
      </p>
      <Facts items={facts} />
      <FixButtons finding={finding} isFirst={isFirst} />
    </div>
  );
}

function Lines({ texts }: { readonly texts: readonly string[] }) {
  return (
    <ul class="evidence">
      {texts.map((text) => (
        <li key={text}>
          <Sentence text={text} />
        </li>
      ))}
    </ul>
  );
}

function Command({ text }: { readonly text: string }) {
  return (
    <div class="copy">
      <code>{text}</code>
      <CopyButton text={text} />
    </div>
  );
}
