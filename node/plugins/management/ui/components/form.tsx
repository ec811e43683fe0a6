/** Forms and their fields. Each field edits a signal. Fields in `<div class="fields">` stand side by side. */
import { type Signal, useSignal } from '@preact/signals';
import { type ComponentChildren, createContext } from 'preact';
import { useContext, useId, useLayoutEffect } from 'preact/hooks';
import { selectedVhost, vhostNames } from '../state/preferences.ts';
import { ErrorText } from './page.tsx';
import { toast } from './toast.tsx';

/** Closes the dialog around a form; null outside of dialogs. */
export const CloseDialog = createContext<(() => void) | null>(null);

interface FormProps {
  /** The text of the submit button. */
  readonly submit: string;
  /** With `danger`, a dialog starts with the focus on Cancel. */
  readonly kind?: 'primary' | 'danger' | 'plain';
  /**
   * Submits the form. If it throws, the form shows the error. If it returns `false`, a dialog stays open and no toast
   * is shown.
   */
  onSubmit(): unknown;
  /** The toast after success. */
  readonly done?: string | undefined;
  readonly isDisabled?: boolean;
  /** Unless it is '', the form shows this reason and cannot be submitted. */
  readonly refusal?: string;
  /** More buttons. */
  readonly actions?: ComponentChildren;
  readonly children?: ComponentChildren;
}

export function Form({ submit, kind = 'primary', onSubmit, done, isDisabled, refusal, actions, children }: FormProps) {
  const close = useContext(CloseDialog);
  const isBusy = useSignal(false);
  const failure = useSignal<unknown>(null);
  const send = async (event: Event): Promise<void> => {
    event.preventDefault();
    event.stopPropagation();
    if (isBusy.value || isDisabled || refusal) return;
    isBusy.value = true;
    failure.value = null;
    try {
      if ((await onSubmit()) === false) return;
      close?.();
      if (done !== undefined) toast(done);
    } catch (error) {
      failure.value = error; // refusal: by the form or by the server
    } finally {
      isBusy.value = false;
    }
  };
  return (
    <form class="form" onSubmit={send}>
      {children}
      {refusal && <p role="status">{refusal}</p>}
      <ErrorText error={failure.value} />
      <div class="bar buttons">
        {close !== null && (
          <button type="button" onClick={close} data-initial-focus={kind === 'danger' || undefined}>
            Cancel
          </button>
        )}
        <button type="submit" class={kind} aria-disabled={isBusy.value || Boolean(refusal) || isDisabled}>
          {submit}
        </button>
        {actions}
      </div>
    </form>
  );
}

interface FieldProps<T> {
  readonly label: string;
  readonly value: Signal<T>;
  readonly hint?: ComponentChildren;
  readonly isDisabled?: boolean;
}

interface TextFieldProps extends FieldProps<string> {
  readonly type?: 'text' | 'password' | 'number' | 'search';
  readonly isRequired?: boolean;
  readonly placeholder?: string;
  readonly autocomplete?: string;
  readonly min?: number;
  readonly max?: number;
  /** Makes it a text area of this height. */
  readonly lines?: number;
  readonly suggestions?: readonly string[];
}

export function TextField(props: TextFieldProps) {
  const { value, lines, suggestions, type = 'text', min, max } = props;
  const id = useId();
  // The types of Preact do not accept a union of input types.
  const kind: object = { type, list: suggestions && `${id}-list` };
  const control = {
    ...controlOf(id, props),
    value: value.value,
    required: props.isRequired,
    placeholder: props.placeholder,
    autocomplete: props.autocomplete ?? 'off',
    spellcheck: false,
    onInput: (event: { currentTarget: { value: string } }) => (value.value = event.currentTarget.value),
  };
  return (
    <Field id={id} label={props.label} hint={props.hint}>
      {lines === undefined ? (
        <input {...control} {...kind} min={min} max={max} autocapitalize="off" />
      ) : (
        <textarea {...control} rows={lines} />
      )}
      {suggestions && (
        <datalist id={`${id}-list`}>
          {suggestions.map((text) => (
            <option key={text} value={text} />
          ))}
        </datalist>
      )}
    </Field>
  );
}

export type Option<T> = T | readonly [value: T, text: string];

export function SelectField<T extends string>(
  props: FieldProps<T> & { readonly options: readonly Option<NoInfer<T>>[] },
) {
  const id = useId();
  return (
    <Field id={id} label={props.label} hint={props.hint}>
      <Select
        {...controlOf(id, props)}
        options={props.options}
        value={props.value.value}
        onChange={(next) => (props.value.value = next)}
      />
    </Field>
  );
}

interface SelectProps<T> {
  readonly 'aria-label'?: string;
  readonly options: readonly Option<T>[];
  readonly value: T;
  onChange(value: T): void;
}

/** A selection without a visible label. */
export function Select<T extends string | number>({ options, onChange, ...attributes }: SelectProps<T>) {
  const pairs = options.map((option) => (typeof option === 'object' ? option : ([option, option] as const)));
  return (
    <select {...attributes} onChange={(event) => onChange(pairs[event.currentTarget.selectedIndex]![0])}>
      {pairs.map(([value, text]) => (
        <option key={value} value={value}>
          {text}
        </option>
      ))}
    </select>
  );
}

export function CheckField(props: FieldProps<boolean>) {
  const { label, value, hint } = props;
  const id = useId();
  return (
    <div class="field">
      <label class="check">
        <input
          {...controlOf(id, props)}
          type="checkbox"
          checked={value.value}
          onChange={() => (value.value = !value.value)}
        />
        {label}
      </label>
      {hint && <small id={`${id}-hint`}>{hint}</small>}
    </div>
  );
}

/**
 * A field that selects a virtual host. If its value is '', it starts with the selected virtual host, or with the first
 * one.
 */
export function VhostField(props: Omit<FieldProps<string>, 'label'>) {
  const preferred = selectedVhost.value || (vhostNames.value[0] ?? '');
  useLayoutEffect(() => {
    props.value.value ||= preferred;
  });
  return <SelectField {...props} label="Virtual host" options={vhostNames.value} />;
}

function Field(props: Pick<FieldProps<never>, 'label' | 'hint'> & { id: string; children: ComponentChildren }) {
  return (
    <div class="field">
      <label for={props.id}>{props.label}</label>
      {props.children}
      {props.hint && <small id={`${props.id}-hint`}>{props.hint}</small>}
    </div>
  );
}

function controlOf(id: string, { hint, isDisabled }: Pick<FieldProps<never>, 'hint' | 'isDisabled'>) {
  return { id, disabled: isDisabled, 'aria-describedby': hint ? `${id}-hint` : undefined };
}
