/** Modal dialogs. The browser keeps the focus inside, closes them with Escape, and then restores the focus. */
import { signal, useSignal } from '@preact/signals';
import type { ComponentChildren } from 'preact';
import { useId, useLayoutEffect, useRef } from 'preact/hooks';
import { currentPath } from '../address.ts';
import { Button, type ButtonProps } from './buttons.tsx';
import { CloseDialog, Form } from './form.tsx';

interface DialogProps {
  readonly title: ComponentChildren;
  readonly isWide?: boolean;
  onClose(): void;
  readonly children: ComponentChildren;
}

/** A modal dialog. It is open for as long as it is rendered. */
export function Dialog({ title, isWide, onClose, children }: DialogProps) {
  const element = useRef<HTMLDialogElement>(null);
  const id = useId();
  useLayoutEffect(() => {
    const dialog = element.current;
    dialog?.showModal();
    dialog?.querySelector<HTMLElement>('[data-initial-focus]')?.focus();
    return () => dialog?.close();
  }, []);
  // The event also arrives after the element was removed, when another dialog may be open.
  const closed = (): unknown => element.current?.isConnected && onClose();
  return (
    <dialog
      ref={element}
      class={isWide ? 'wide' : ''}
      aria-labelledby={id}
      onCancel={(event) => event.target === element.current && onClose()}
      onClose={closed}
    >
      <h2 id={id}>{title}</h2>
      <CloseDialog.Provider value={onClose}>{children}</CloseDialog.Provider>
    </dialog>
  );
}

interface DialogButtonProps extends ButtonProps {
  /** The text of the button, without `…`. */
  readonly text: string;
  /** Default: `text`. */
  readonly title?: ComponentChildren;
  readonly isWide?: boolean;
}

/** A button that shows its children in a dialog. They are created anew each time. */
export function DialogButton({ text, title = text, isWide = false, children, ...button }: DialogButtonProps) {
  const isOpen = useSignal(false);
  return (
    <>
      <Button {...button} onClick={() => (isOpen.value = true)}>
        {text}…
      </Button>
      {isOpen.value && (
        <Dialog title={title} isWide={isWide} onClose={() => (isOpen.value = false)}>
          {children}
        </Dialog>
      )}
    </>
  );
}

export interface Confirmation {
  readonly title: ComponentChildren;
  /** The consequences, with the number of messages that will be lost. */
  readonly text: ComponentChildren;
  /** Names the action: `Purge 1,200 messages`. */
  readonly button: string;
  /** Default: `danger`. */
  readonly kind?: 'danger' | 'primary';
  /** Runs the action. If it throws, the dialog shows the error and remains open. */
  run(): unknown;
  /** The toast after success. */
  readonly done?: string;
}

const pending = signal<Confirmation | null>(null);

/** Asks before an action. The dialog remains open if a refresh removes the component that opened it. */
export function confirmAction(confirmation: Confirmation): void {
  pending.value = confirmation;
}

/** Shows the dialog of `confirmAction` until the user leaves the page. */
export function ConfirmationDialog() {
  const shown = pending.value;
  useLayoutEffect(() => () => void (pending.value = null), [currentPath.value]);
  if (shown === null) return null;
  const close = (): void => {
    if (pending.value === shown) pending.value = null;
  };
  return (
    <Dialog key={shown} title={shown.title} onClose={close}>
      <Form submit={shown.button} kind={shown.kind ?? 'danger'} onSubmit={shown.run} done={shown.done}>
        <div>{shown.text}</div>
      </Form>
    </Dialog>
  );
}
