/**
 * Boxes in columns with labelled edges between them. The edges are SVG. Boxes and labels are an HTML list in reading
 * order, which a screen reader reads and a narrow screen shows as a tree.
 */
import './diagram.css';
import { type Box, boundedGraph, type Edge } from './graph.ts';
import { layoutOf, type PlacedBox, type PlacedEdge, type Point } from './layout.ts';

export type { Box, Edge };

interface DiagramProps {
  readonly label: string;
  readonly boxes: readonly Box[];
  readonly edges: readonly Edge[];
}

export function Diagram({ label, boxes, edges }: DiagramProps) {
  const graph = boundedGraph(boxes, edges);
  const layout = layoutOf(graph);
  const sizes = {
    '--columns': String(graph.columns.length),
    '--height': `${layout.height}px`,
    '--box-width': `${layout.boxWidth}%`,
    '--label-width': `${layout.labelWidth}%`,
  };
  return (
    <figure class="diagram" aria-label={label}>
      <div style={sizes}>
        <svg viewBox={`0 0 100 ${layout.height}`} preserveAspectRatio="none" aria-hidden="true">
          {layout.edges.map(({ edge, path }) => (
            <path key={path} d={path} data-tone={edge.tone} stroke-dasharray={edge.isDashed ? '4 4' : 'none'} />
          ))}
        </svg>
        <ul>
          {layout.boxes.map((placed) => (
            <Item key={placed.box.id} placed={placed} edges={layout.edges} />
          ))}
        </ul>
      </div>
    </figure>
  );
}

function Item({ placed, edges }: { readonly placed: PlacedBox; readonly edges: readonly PlacedEdge[] }) {
  const { title, href, note, tone, inflow, isCurrent } = placed.box;
  const incoming = edges.filter(({ target }) => target === placed);
  const name = <bdi title={title}>{title}</bdi>;
  return (
    <li style={{ '--depth': String(placed.depth) }}>
      {incoming.filter(({ isAtSource }) => !isAtSource).map(edgeLabel)}
      <div
        class="diagram-box"
        style={positionOf(placed)}
        data-tone={tone}
        data-current={isCurrent}
        data-target={incoming.length > 0}
      >
        {href === undefined ? name : <a href={href}>{name}</a>}
        {note && <small title={note}>{note}</small>}
        {inflow && <span class="diagram-inflow">{inflow} in</span>}
      </div>
      {edges.filter(({ source, isAtSource }) => isAtSource && source === placed).map(edgeLabel)}
    </li>
  );
}

function edgeLabel(placed: PlacedEdge) {
  const { label, rate, count, to } = placed.edge;
  if (!label && !rate && !placed.isAtSource) return null;
  return (
    <div key={to} class="diagram-label" style={positionOf(placed)}>
      {label && <bdi title={label}>{label}</bdi>}
      {label && count > 1 && <span>and {(count - 1).toLocaleString('en')} more</span>}
      {rate && <b>{rate}</b>}
      {placed.isAtSource && (
        <span class="diagram-target">
          to <bdi>{placed.target.box.title}</bdi>
        </span>
      )}
    </div>
  );
}

function positionOf({ x, y }: Point) {
  return { '--x': `${x}%`, '--y': `${y}px` };
}
