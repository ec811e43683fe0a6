/**
 * One chart. Its legend shows the current values, or those at the time that the pointer or the arrow keys select.
 * Screen readers get a summary, and a slider that reads the values at each time.
 */
import { useId, useLayoutEffect, useRef, useState } from 'preact/hooks';
import { formatTime } from '../format.ts';
import { isDark } from '../state/preferences.ts';
import type { Mark } from './marks.ts';
import { MARGINS, type Period, Plot } from './plot.ts';
import { type ChartSpec, type Line, peakOf, timesOf } from './series.ts';

interface ChartProps {
  readonly spec: ChartSpec;
  readonly period: Period;
  readonly marks: readonly Mark[];
}

const INSET = `${MARGINS.top}px ${MARGINS.right}px ${MARGINS.bottom}px ${MARGINS.left}px`;

export function Chart({ spec, period, marks }: ChartProps) {
  const id = useId();
  const lines = spec.lines.filter((line) => !line.isMinor || peakOf([line]) > 0);
  const canvas = usePlot({ ...spec, lines }, period);
  const times = timesOf(lines).filter((timeMs) => timeMs >= period[0]);
  const { selectedMs, attributes } = useCursor(times, period);
  const valueText = (line: Line): string =>
    spec.format(selectedMs === null ? line.current : line.points.get(selectedMs));
  const when = selectedMs === null ? '' : formatTime(selectedMs);
  const at = (timeMs: number) => ({ left: `${(100 * (timeMs - period[0])) / (period[1] - period[0])}%` });
  return (
    <figure class="chart" aria-labelledby={id}>
      <div class="chart-title">
        <h2 id={id}>{spec.title}</h2>
        <time class="dim">{when}</time>
      </div>
      <ul class="chart-legend">
        {lines.map((line) => (
          <li key={line.label} style={{ '--line': `${line.stroke ?? 'solid'} var(--${line.color})` }}>
            <span class="dim">{line.label}</span> <b>{valueText(line)}</b>
          </li>
        ))}
      </ul>
      <div class="chart-body">
        <div class="chart-canvas" ref={canvas} aria-hidden="true" />
        <div class="chart-area" style={{ inset: INSET }}>
          {times.length === 0 ? (
            <p class="dim">No data in this time range</p>
          ) : (
            <div
              {...attributes}
              role="slider"
              tabIndex={0}
              aria-label={`Time in ${spec.title}`}
              aria-valuemax={times.length}
              aria-valuenow={selectedMs === null ? times.length : times.indexOf(selectedMs)}
              aria-valuetext={`${when || 'Now'}: ${lines.map((line) => `${line.label} ${valueText(line)}`).join(', ')}`}
            />
          )}
          {marks.map((mark, i) => (
            <div key={mark.timeMs} class="chart-mark" style={at(mark.timeMs)} aria-hidden="true">
              <MarkNumber mark={mark} index={i} />
            </div>
          ))}
          {selectedMs !== null && <div class="chart-cursor" style={at(selectedMs)} />}
        </div>
      </div>
      <figcaption class="unseen">{lines.map((line) => summaryOf(line, spec)).join(' ')}</figcaption>
    </figure>
  );
}

export function MarkNumber({ mark, index }: { readonly mark: Mark; readonly index: number }) {
  return (
    <span class={`mark-number ${mark.isProblem ? 'bad' : ''}`} title={mark.text}>
      {index + 1}
    </span>
  );
}

/** Draws the chart into the element that gets the returned reference. */
function usePlot(spec: ChartSpec, period: Period) {
  const element = useRef<HTMLDivElement>(null);
  const plot = useRef<Plot | null>(null);
  const look = `${isDark.value} ${spec.lines.map(({ label }) => label)}`;
  useLayoutEffect(() => {
    const created = new Plot(element.current!, spec);
    plot.current = created;
    return () => created.destroy();
  }, [look]);
  useLayoutEffect(() => plot.current?.draw(spec, period), [look, period]);
  return element;
}

/** Tracks the cursor. It keeps its place on the axis, so that it stays under the pointer while the chart moves. */
function useCursor(times: readonly number[], [startMs, endMs]: Period) {
  const [share, setShare] = useState<number | null>(null);
  const distance = (timeMs: number): number => Math.abs(timeMs - startMs - (share ?? 1) * (endMs - startMs));
  const selectedMs = share === null ? null : (times.toSorted((a, b) => distance(a) - distance(b))[0] ?? null);
  const point = (event: PointerEvent & { currentTarget: Element }) =>
    setShare(event.offsetX / event.currentTarget.clientWidth);
  const onKeyDown = (event: KeyboardEvent): void => {
    const index = selectedMs === null ? times.length : times.indexOf(selectedMs);
    const next = { ArrowLeft: Math.max(0, index - 1), ArrowRight: index + 1, Home: 0, End: times.length }[event.key];
    if (next === undefined) return;
    event.preventDefault();
    setShare(next < times.length ? (times[next]! - startMs) / (endMs - startMs) : null);
  };
  const leave = () => setShare(null);
  return {
    selectedMs,
    attributes: { onKeyDown, onPointerDown: point, onPointerMove: point, onMouseLeave: leave, onBlur: leave },
  };
}

function summaryOf({ label, points }: Line, { format }: ChartSpec): string {
  const values = [...points.values()];
  if (values.length === 0) return '';
  return `${label} went from ${format(values[0])} to ${format(values.at(-1))}, with a peak of ${format(Math.max(...values))}.`;
}
