/** Draws the lines and axes of a chart with uPlot. The legend, the cursor and the marks are HTML, see `chart.tsx`. */
import uPlot from 'uplot';
import 'uplot/dist/uPlot.min.css';
import { type ChartSpec, type Line, peakOf, timesOf } from './series.ts';

/** The ends of the time axis, in Unix ms. */
export type Period = readonly [startMs: number, endMs: number];

/** The space around the lines, in pixels. */
export const MARGINS = { top: 10, right: 68, bottom: 24, left: 0 };

const DASHES = { solid: [], dashed: [5, 4], dotted: [1.5, 3] };
const ROUND_FACTORS = [1, 1.2, 1.6, 2, 3, 4, 5, 6, 8, 10];

/** A chart that follows the size of its element. Create a new `Plot` if the set of lines or the theme changes. */
export class Plot {
  private readonly plot: uPlot;
  private readonly resizes: ResizeObserver;

  constructor(element: HTMLElement, { lines, format }: ChartSpec) {
    const size = () => ({ width: element.clientWidth, height: element.clientHeight });
    const font = `11px ${getComputedStyle(element).fontFamily}`;
    const axis = { font, stroke: colorOf(element, 'dim'), ticks: { show: false } };
    const timeAxis: uPlot.Axis = {
      ...axis,
      size: MARGINS.bottom,
      gap: 10,
      space: 80,
      grid: { show: false },
      values: timeLabels,
    };
    const valueAxis: uPlot.Axis = {
      ...axis,
      side: 1,
      size: MARGINS.right,
      grid: { stroke: colorOf(element, 'rule'), width: 1 },
      splits: (_plot, _axis, _min, max) => [0, max / 2, max],
      values: (_plot, values) => values.map((value) => format(value).replace(/,000,000\b(?!,)/, 'M')),
    };
    const options: uPlot.Options = {
      ...size(),
      ms: 1,
      padding: [MARGINS.top, 0, 0, MARGINS.left],
      legend: { show: false },
      cursor: { show: false },
      // By default, uPlot adds a margin to the range of a chart without data.
      scales: { y: { auto: false, range: (_plot, min, max) => [min, max] } },
      axes: [timeAxis, valueAxis],
      series: [{}, ...lines.map((line) => seriesOf(line, colorOf(element, line.color)))],
    };
    this.plot = new uPlot(options, [[], ...lines.map(() => [])], element);
    this.resizes = new ResizeObserver(() => this.plot.setSize(size()));
    this.resizes.observe(element);
  }

  draw({ lines, isBytes = false }: ChartSpec, [startMs, endMs]: Period): void {
    const times = [...timesOf(lines)];
    const { plot } = this;
    plot.batch(() => {
      plot.setData([times, ...lines.map(({ points }) => times.map((timeMs) => points.get(timeMs) ?? null))], false);
      plot.setScale('x', { min: startMs, max: endMs });
      plot.setScale('y', { min: 0, max: axisMax(peakOf(lines), isBytes) });
    });
  }

  destroy(): void {
    this.resizes.disconnect();
    this.plot.destroy();
  }
}

function seriesOf({ stroke }: Line, color: string): uPlot.Series {
  return {
    stroke: color,
    width: 1.5,
    dash: DASHES[stroke ?? 'solid'].map((length) => length * devicePixelRatio),
    fill: stroke === undefined ? color.replace(')', ', 0.08)') : 'transparent',
    points: { show: (plot) => plot.data[0].length === 1, fill: color },
  };
}

/** Returns a round number that is at least `peak`. Half of it is an integer. */
function axisMax(peak: number, isBytes: boolean): number {
  if (peak <= 10) return Math.max(2, 2 * Math.ceil(peak / 2));
  if (isBytes) return 2 ** Math.ceil(Math.log2(peak));
  const power = 10 ** Math.floor(Math.log10(peak));
  return power * (ROUND_FACTORS.find((factor) => factor * power >= peak) ?? 10);
}

/** Returns the labels of the time axis, except a label that the left edge would cut off. */
function timeLabels(plot: uPlot, times: number[], _axis: number, _space: number, stepMs: number): string[] {
  const length = stepMs < 60_000 ? 8 : 5;
  return times.map((ms) => (plot.valToPos(ms, 'x') < 26 ? '' : new Date(ms).toTimeString().slice(0, length)));
}

/** Returns a colour of the style sheet as `rgb(r, g, b)`. A canvas cannot resolve variables. */
function colorOf(element: HTMLElement, name: string): string {
  element.style.color = `var(--${name})`;
  return getComputedStyle(element).color;
}
