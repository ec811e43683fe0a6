/** The contents of a diagram, and their reduction to a size that can be read. Pure. */

export interface Box {
  readonly id: string;
  /** Boxes with lower numbers are further left. Numbers may be skipped. */
  readonly column: number;
  readonly title: string;
  readonly href?: string | undefined;
  /** The second line. It must name the problem if the box has a tone. */
  readonly note?: string | undefined;
  readonly tone?: 'bad' | 'warn' | undefined;
  /** The rate of all incoming edges together. */
  readonly inflow?: string | undefined;
  /** The subject of the page. */
  readonly isCurrent?: boolean | undefined;
}

export interface Edge {
  readonly from: string;
  readonly to: string;
  readonly label?: string | undefined;
  readonly rate?: string | undefined;
  readonly isDashed?: boolean | undefined;
  readonly tone?: 'bad' | 'warn' | undefined;
}

/** All edges from one box to another. It looks like the first of them. */
export interface Bundle extends Edge {
  count: number;
}

export interface Graph {
  readonly columns: readonly (readonly Box[])[];
  readonly edges: readonly Bundle[];
}

const COLUMN_BOXES_MAX = 7;

/**
 * Replaces the boxes that do not fit in a column with one box, and bundles parallel edges. Drops edges to unknown
 * boxes.
 */
export function boundedGraph(boxes: readonly Box[], edges: readonly Edge[]): Graph {
  const unique = [...new Map(boxes.map((box) => [box.id, box])).values()];
  const shownIds = new Map<string, string>();
  const columns = [...new Set(unique.map(({ column }) => column))]
    .sort((a, b) => a - b)
    .map((column) => {
      const all = unique.filter((box) => box.column === column);
      const kept = keptOf(all);
      const rest = { id: `\0${column}`, column, title: `${(all.length - kept.size).toLocaleString('en')} more` };
      for (const box of all) shownIds.set(box.id, kept.has(box) ? box.id : rest.id);
      return kept.size === all.length ? all : [...all.filter((box) => kept.has(box)), rest];
    });
  return { columns, edges: bundled(edges, shownIds) };
}

/** Chooses the boxes to keep. Prefers the current box and boxes with a problem. */
function keptOf(boxes: readonly Box[]): ReadonlySet<Box> {
  if (boxes.length <= COLUMN_BOXES_MAX) return new Set(boxes);
  const rank = ({ isCurrent, tone }: Box): number => (isCurrent ? 0 : 1 + ['bad', 'warn', undefined].indexOf(tone));
  return new Set([...boxes].sort((a, b) => rank(a) - rank(b)).slice(0, COLUMN_BOXES_MAX - 1));
}

function bundled(edges: readonly Edge[], shownIds: ReadonlyMap<string, string>): readonly Bundle[] {
  const bundles = new Map<string, Bundle>();
  for (const edge of edges) {
    const from = shownIds.get(edge.from);
    const to = shownIds.get(edge.to);
    if (from === undefined || to === undefined) continue;
    const key = JSON.stringify([from, to]);
    const look = from === edge.from && to === edge.to ? edge : { from, to, isDashed: edge.isDashed };
    const bundle = bundles.get(key) ?? { ...look, count: 0 };
    bundle.count++;
    bundles.set(key, bundle);
  }
  return [...bundles.values()];
}
