/** The parts of a node that metrics are read from. Metrics describe this node only; no other node is asked. */
import type { ServedNode } from '../../plugin-host/built-in.ts';

export type MetricSources = Pick<
  ServedNode,
  'config' | 'log' | 'broker' | 'metadata' | 'stores' | 'scrubber' | 'operations' | 'peers' | 'added' | 'frontEnds'
>;
