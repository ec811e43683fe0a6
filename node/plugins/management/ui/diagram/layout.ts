/**
 * Places the boxes and edges of a diagram. Pure. `x` is in percent of the width and `y` in pixels, so the drawing
 * follows its container without being measured.
 *
 * An edge that skips columns gets a free row in each of them. An edge that leads back runs below all boxes.
 */
import type { Box, Bundle, Graph } from './graph.ts';

export interface Point {
  readonly x: number;
  readonly y: number;
}

/** The point is the middle of the left side. */
export interface PlacedBox extends Point {
  readonly box: Box;
  readonly depth: number;
}

/** The point is the centre of the label. */
export interface PlacedEdge extends Point {
  readonly edge: Bundle;
  readonly source: PlacedBox;
  readonly target: PlacedBox;
  readonly path: string;
  /** The label belongs to the source, because other edges share the target. */
  readonly isAtSource: boolean;
}

export interface Layout {
  /** In reading order, which is depth first. */
  readonly boxes: readonly PlacedBox[];
  readonly edges: readonly PlacedEdge[];
  readonly boxWidth: number;
  readonly labelWidth: number;
  readonly height: number;
}

const ROW_HEIGHT = 60;
const RETURN_HEIGHT = 24;
/** The space between two columns, in widths of a box. */
const GAP = 0.9;
/** The share of that space in which an edge bends. The label is on the straight part. */
const BEND = 0.25;

export function layoutOf(graph: Graph): Layout {
  const grid = new Grid(graph);
  const edges = graph.edges.map((edge) => grid.route(edge));
  const { boxWidth, gap, height } = grid;
  return { boxes: readingOrder(grid.boxes, edges), edges, boxWidth, labelWidth: gap * (1 - BEND) * 0.9, height };
}

class Grid {
  readonly boxes = new Map<string, PlacedBox>();
  readonly boxWidth: number;
  readonly gap: number;
  /** Grows with each edge that leads back. */
  height: number;
  private readonly middle: number;
  private readonly edges: readonly Bundle[];
  /** For each column, the ids of its boxes and of the sources of the edges that pass it. */
  private readonly rows: readonly (readonly string[])[];

  constructor({ columns, edges }: Graph) {
    const depths = new Map(columns.flatMap((boxes, depth) => boxes.map(({ id }) => [id, depth] as const)));
    this.edges = edges;
    this.rows = columns.map((boxes, depth) => {
      const passing = edges.filter(({ from, to }) => depths.get(from)! < depth && depth < depths.get(to)!);
      return [...new Set(passing.map(({ from }) => from)), ...boxes.map(({ id }) => id)];
    });
    this.boxWidth = 100 / (columns.length * (1 + GAP) - GAP);
    this.gap = this.boxWidth * GAP;
    this.height = Math.max(1, ...this.rows.map((ids) => ids.length)) * ROW_HEIGHT;
    this.middle = this.height / 2;
    for (const [depth, boxes] of columns.entries()) {
      for (const box of boxes) this.boxes.set(box.id, { box, depth, ...this.pointOf(depth, box.id) });
    }
  }

  route(edge: Bundle): PlacedEdge {
    const { boxWidth, gap } = this;
    const source = this.boxes.get(edge.from)!;
    const target = this.boxes.get(edge.to)!;
    let start = { x: source.x + boxWidth, y: source.y };
    let path = `M${start.x} ${start.y}`;
    if (target.depth <= source.depth) {
      const y = this.height + RETURN_HEIGHT / 2;
      this.height += RETURN_HEIGHT;
      path += `h1V${y}H${target.x - 1}V${target.y}h1`;
      return { edge, source, target, path, isAtSource: true, x: (start.x + target.x) / 2, y };
    }
    for (let depth = source.depth + 1; depth < target.depth; depth++) {
      const { x, y } = this.pointOf(depth, edge.from);
      path += `${bend(start, gap * BEND, y)}H${x + boxWidth}`;
      start = { x: x + boxWidth, y };
    }
    const isShared = (end: 'from' | 'to') => this.edges.some((other) => other !== edge && other[end] === edge[end]);
    const placed = { edge, source, target, isAtSource: isShared('to') };
    const straight = gap * (1 - BEND);
    if (!placed.isAtSource) {
      path += `${bend(start, gap * BEND, target.y)}H${target.x}`;
      return { ...placed, path, x: target.x - straight / 2, y: target.y };
    }
    if (isShared('from')) {
      // Place the label a third of the way along, so that the labels of two crossing edges do not overlap.
      path += bend(start, gap, target.y);
      return { ...placed, path, x: start.x + gap * 0.37, y: start.y + (target.y - start.y) * 0.26 };
    }
    path += `h${straight}${bend({ x: start.x + straight, y: start.y }, gap * BEND * 0.8, target.y)}H${target.x}`;
    return { ...placed, path, x: start.x + straight / 2, y: start.y };
  }

  private pointOf(depth: number, id: string): Point {
    const ids = this.rows[depth]!;
    const row = ids.indexOf(id) - (ids.length - 1) / 2;
    return { x: depth * (this.boxWidth + this.gap), y: this.middle + row * ROW_HEIGHT };
  }
}

function bend({ x, y }: Point, width: number, endY: number): string {
  return `C${x + width / 2} ${y} ${x + width / 2} ${endY} ${x + width} ${endY}`;
}

/** Sorts the boxes so that each comes after all boxes to its left that lead to it. */
function readingOrder(boxes: ReadonlyMap<string, PlacedBox>, edges: readonly PlacedEdge[]): readonly PlacedBox[] {
  const forward = edges.filter(({ source, target }) => source.depth < target.depth);
  const order = new Set<PlacedBox>();
  const visit = (box: PlacedBox): void => {
    if (order.has(box) || forward.some(({ source, target }) => target === box && !order.has(source))) return;
    order.add(box);
    for (const { source, target } of forward) if (source === box) visit(target);
  };
  for (const box of boxes.values()) visit(box);
  return [...order];
}
