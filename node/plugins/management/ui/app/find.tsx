/** The Find dialog, and the keyboard shortcuts: Ctrl-K opens the dialog, `/` focuses the filter of the page. */
import { useEffect, useLayoutEffect, useState } from 'preact/hooks';
import { navigate } from '../address.ts';
import { Dialog } from '../components/dialog.tsx';
import { useSettled } from '../components/list-controls.tsx';
import { ErrorText } from '../components/page.tsx';
import { Name } from '../components/text.tsx';
import { type Found, find } from './find-sources.ts';

export function FindButton() {
  const [isOpen, setOpen] = useState(false);
  useLayoutEffect(() => {
    const press = (event: KeyboardEvent): void => {
      const hasModifier = event.ctrlKey || event.metaKey;
      const isTyping = document.activeElement?.matches('input:not([type=checkbox]), textarea, select');
      const isShortcut = hasModifier ? event.key === 'k' : event.key === '/' && !isTyping;
      if (!isShortcut || document.querySelector('dialog[open]') !== null) return;
      event.preventDefault();
      const filter = hasModifier ? null : document.querySelector<HTMLElement>('main input[type=search]');
      if (filter === null) setOpen(true);
      else filter.focus();
    };
    addEventListener('keydown', press);
    return () => removeEventListener('keydown', press);
  }, []);
  return (
    <div class="find">
      <button type="button" aria-keyshortcuts="Control+K" onClick={() => setOpen(true)}>
        Find <kbd class="p2">Ctrl K</kbd>
      </button>
      {isOpen && (
        <Dialog title="Find" onClose={() => setOpen(false)}>
          <Finder close={() => setOpen(false)} />
        </Dialog>
      )}
    </div>
  );
}

/** Returns the latest results, and whether they belong to `text`. */
function useFound(text: string) {
  const [result, setResult] = useState<{ text: string | null; found: readonly Found[]; error: unknown }>({
    text: null,
    found: [],
    error: null,
  });
  const settled = useSettled(text);
  useEffect(() => {
    let isWanted = true;
    void find(settled).then((next) => isWanted && setResult({ ...next, text: settled }));
    return () => {
      isWanted = false;
    };
  }, [settled]);
  return { ...result, isCurrent: result.text === text };
}

function Finder({ close }: { close(): void }) {
  const [{ text, index, isEntered }, setInput] = useState({ text: '', index: 0, isEntered: false });
  const { found, error, isCurrent } = useFound(text.trim());
  const active = found[index];
  // Enter may be pressed before the results arrive.
  useLayoutEffect(() => {
    document.getElementById(`found-${index}`)?.scrollIntoView({ block: 'nearest' });
    if (!isEntered || !isCurrent || active === undefined) return;
    close();
    navigate(active.href);
  }, [isEntered, isCurrent, active]);
  const press = (event: KeyboardEvent): void => {
    const step = { ArrowDown: 1, ArrowUp: -1, Enter: 0 }[event.key];
    if (step === undefined || event.isComposing) return;
    event.preventDefault();
    setInput({ text, index: (index + step + found.length) % found.length || 0, isEntered: step === 0 });
  };
  return (
    <>
      <div class="find-input">
        <input
          role="combobox"
          aria-label="Part of a name"
          aria-expanded={found.length > 0}
          aria-controls="found"
          aria-activedescendant={active && `found-${index}`}
          placeholder="Queue, exchange, connection, user or setting"
          value={text}
          onInput={(event) => setInput({ text: event.currentTarget.value, index: 0, isEntered: false })}
          onKeyDown={press}
        />
        <button type="button" class="quiet" onClick={close}>
          Close
        </button>
      </div>
      <div id="found" role="listbox" aria-label="Results" hidden={found.length === 0}>
        {found.map(({ name, kind, href }, i) => (
          <a
            key={href}
            id={`found-${i}`}
            href={href}
            role="option"
            aria-selected={i === index}
            tabIndex={-1}
            onClick={close}
          >
            <Name text={name} /> <Name text={kind} />
          </a>
        ))}
      </div>
      {isCurrent && found.length === 0 && <p role="status">No name contains this text.</p>}
      <ErrorText error={error} />
    </>
  );
}
