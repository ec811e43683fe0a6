/** Small components that show one value: names, figures, badges, meters, and lists of properties. */
import { type ComponentChildren, Fragment } from 'preact';
import { type Figure, formatCount, formatRate } from '../format.ts';

/** Red or amber for problems; null is grey. */
export type Tone = 'bad' | 'warn' | null;

/** Text from a user. It cannot change the direction of the text around it, and is shortened if it is too long. */
export function Name({ text, href }: { readonly text: string; readonly href?: string | null | undefined }) {
  const name = (
    <bdi class="name" title={text}>
      <Spaced text={text} />
    </bdi>
  );
  return href ? <a href={href}>{name}</a> : name;
}

/** Marks the white space that a reader would miss: all except one plain space between two words. */
export function Spaced({ text }: { readonly text: string }) {
  const parts = text.split(/(^ | $|(?<=\s) | (?=\s)|[^\S ])/);
  return (
    <>
      {parts.map((part, i) =>
        i % 2 === 0 ? (
          part
        ) : (
          <span class="space" key={i}>
            {part}
          </span>
        ),
      )}
    </>
  );
}

export function Count({ value }: { readonly value: Figure }) {
  return <span class={value ? '' : 'dim'}>{formatCount(value)}</span>;
}

export function Rate({ value }: { readonly value: Figure }) {
  return <span class={value ? '' : 'dim'}>{formatRate(value)}</span>;
}

export function Badge(props: { readonly tone?: Tone; readonly title?: string; readonly children: ComponentChildren }) {
  return (
    <span class={`badge ${props.tone ?? ''}`} title={props.title}>
      {props.children}
    </span>
  );
}

interface MeterProps {
  readonly value: number;
  readonly max: number;
  readonly tone?: 'bad' | null;
  /** The same information as text. */
  readonly children: ComponentChildren;
}

export function Meter({ value, max, tone, children }: MeterProps) {
  const percent = max > 0 ? Math.min(100, (100 * value) / max) : 0;
  return (
    <>
      <span class={`meter ${tone ?? ''}`} style={{ '--part': `${percent}%` }} />
      {children}
    </>
  );
}

export type Fact = readonly [label: string, value: ComponentChildren];

/** Labels with their values. Leaves out the items whose value is null, undefined, false or ''. */
export function Facts({ items }: { readonly items: readonly Fact[] }) {
  const known = items.filter(([, value]) => value || value === 0);
  return (
    <dl>
      {known.map(([label, value]) => (
        <Fragment key={label}>
          <dt>{label}</dt>
          <dd>{value}</dd>
        </Fragment>
      ))}
    </dl>
  );
}

/** Text that could be taken for a value of another type. */
const NEEDS_QUOTES = /^$|^["[{]|^(true|false|null)$|^-?\d+(\.\d+)?(e[+-]?\d+)?$/;

interface PairsProps {
  readonly of: object | null | undefined;
  /** The names of values that the API sends as JSON text, for integers beyond 2^53. By default, all with 16 to 19 digits. */
  readonly inJson?: readonly string[];
}

/** Arguments, headers or a policy definition, with one line for each name. */
export function Pairs({ of, inJson }: PairsProps) {
  const isBare = (name: string, text: string): boolean =>
    !NEEDS_QUOTES.test(text) || (inJson?.includes(name) ?? /^-?\d{16,19}$/.test(text));
  return (
    <>
      {Object.entries(of ?? {}).map(([name, value]) => (
        <div class="pair" key={name}>
          <bdi class="dim">
            <Spaced text={name} />
          </bdi>
          :{' '}
          <bdi>
            <Spaced text={typeof value === 'string' && isBare(name, value) ? value : JSON.stringify(value)} />
          </bdi>
        </div>
      ))}
    </>
  );
}
