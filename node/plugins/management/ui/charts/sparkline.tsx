/** The last minute of a row in a list, without axes. It is SVG, because a canvas for each row would be slow. */
import { type ChartSpec, type Line, peakOf, timesOf } from './series.ts';
import './charts.css';

const WIDTH = 96;
const HEIGHT = 20;
const SPAN_MS = 60_000;

export function Sparkline({ chart }: { readonly chart: ChartSpec }) {
  const lines = chart.lines.filter(({ isMinor }) => !isMinor);
  const peak = peakOf(lines);
  const startMs = (timesOf(lines).at(-1) ?? 0) - SPAN_MS;
  const coordinates = ({ points }: Line): string =>
    [...points]
      .map(([timeMs, value]) => [(WIDTH * (timeMs - startMs)) / SPAN_MS, HEIGHT * (1 - value / peak)])
      .join(' ');
  return (
    <svg
      class="sparkline"
      viewBox={`0 -1 ${WIDTH} ${HEIGHT + 2}`}
      role="img"
      aria-label={`Peak: ${chart.format(peak)}`}
    >
      <path d={`M0 ${HEIGHT}h${WIDTH}`} />
      {lines
        .filter((line) => peakOf([line]) > 0)
        .reverse()
        .map((line) => (
          <polyline key={line.label} points={coordinates(line)} style={{ stroke: `var(--${line.color})` }} />
        ))}
    </svg>
  );
}
