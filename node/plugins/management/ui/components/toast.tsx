/** Short messages at the bottom of the window that report the result of an action. */
import { signal } from '@preact/signals';
import type { ComponentChildren } from 'preact';

interface Toast {
  readonly text: ComponentChildren;
  readonly isError: boolean;
}

const SHOWN_MS = 5000;
const ERROR_SHOWN_MS = 30_000;
const TOASTS_MAX = 3;
const toasts = signal<readonly Toast[]>([]);

/** An error is shown for longer, and the user can dismiss it. */
export function toast(text: ComponentChildren, { isError = false } = {}): void {
  const added = { text, isError };
  toasts.value = [...toasts.value.filter((other) => other.text !== text), added].slice(-TOASTS_MAX);
  setTimeout(() => dismiss(added), isError ? ERROR_SHOWN_MS : SHOWN_MS);
}

export function Toasts() {
  return (
    <div class="toasts" aria-live="polite">
      {toasts.value.map((shown) => (
        <div key={shown} class={shown.isError ? 'failed' : ''}>
          <span>{shown.text}</span>
          {shown.isError && (
            <button type="button" onClick={() => dismiss(shown)}>
              Dismiss
            </button>
          )}
        </div>
      ))}
    </div>
  );
}

function dismiss(shown: Toast): void {
  toasts.value = toasts.value.filter((other) => other !== shown);
}
