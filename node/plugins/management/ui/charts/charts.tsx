/** The charts of a page on one time axis, with the switch for the time range and the events in that range. */
import { path, withQuery } from '../api/client.ts';
import { useApi } from '../api/use-api.ts';
import { Choice } from '../components/buttons.tsx';
import { formatTime } from '../format.ts';
import { Chart, MarkNumber } from './chart.tsx';
import { marksOf, type TimelineEvent } from './marks.ts';
import type { Period } from './plot.ts';
import { RANGES, range, rangeSeconds } from './range.ts';
import { type ChartSpec, timesOf } from './series.ts';
import './charts.css';

interface ChartsProps {
  /** Made from a response to a request with `historyQuery`. */
  readonly charts: readonly ChartSpec[];
  /** Marks only the leader changes of this queue. */
  readonly queue?: { readonly vhost: string; readonly name: string };
  /** Marks only the events of this node. */
  readonly node?: string;
  /** Set for queues, exchanges, connections and channels. Nodes keep only a few samples of them. */
  readonly hasShortHistory?: boolean;
}

export function Charts({ charts, queue, node, hasShortHistory }: ChartsProps) {
  const { ageSeconds, incrementSeconds } = range.value;
  const call = queue === undefined ? 'timeline' : path`queues/${queue.vhost}/${queue.name}/timeline`;
  const timeline = useApi<readonly TimelineEvent[]>(withQuery(call, { age: ageSeconds + incrementSeconds }));
  const events = timeline.data?.filter((event) => node === undefined || event.node === node) ?? [];
  // The axis follows the clock of the node, which may differ from that of the browser.
  const times = timesOf(charts.flatMap(({ lines }) => lines));
  const endMs = Math.max(times.at(-1) ?? Date.now(), events.at(-1)?.timestamp ?? 0);
  const startMs = endMs - ageSeconds * 1000;
  const period: Period = [startMs, endMs];
  const marks = marksOf(
    events.filter(({ timestamp }) => timestamp >= startMs),
    endMs - startMs,
  );
  const isPartial = (times[0] ?? 0) > startMs + incrementSeconds * 1000;
  return (
    <section aria-label="Charts">
      <div class="bar">
        <Choice
          label="Time range"
          options={RANGES.map((each) => [each.ageSeconds, each.label] as const)}
          value={ageSeconds}
          onChange={(seconds) => (rangeSeconds.value = seconds)}
        />
        {isPartial && <span class="dim end">No samples before {formatTime(times[0])}</span>}
      </div>
      {hasShortHistory && range.value !== RANGES[0] && (
        <p class="dim">
          This history covers one minute. While the page is open, it grows to 10 minutes by default. The Overview has a
          longer history of the totals.
        </p>
      )}
      <div class="charts">
        {charts.map((spec) => (
          <Chart key={spec.title} spec={spec} period={period} marks={marks} />
        ))}
      </div>
      {marks.length > 0 && (
        <ol class="chart-events" aria-label="Events">
          {marks.map((mark, i) => (
            <li key={mark.timeMs}>
              <MarkNumber mark={mark} index={i} /> <time class="dim">{formatTime(mark.timeMs)}</time>{' '}
              <span>{mark.text}</span>
            </li>
          ))}
        </ol>
      )}
    </section>
  );
}
