/** The services and settings that all stream protocol connections of a node share. */
import type { NodeParts } from '../../admin/node-parts.ts';
import type { FrontEndContext } from '../../network/front-end-context.ts';
import type { StreamSettings } from './settings.ts';

/** The name of the protocol in lists and metrics. */
export const PROTOCOL = 'stream';

export interface StreamContext {
  readonly parts: Pick<NodeParts, 'broker' | 'config' | 'metadata'>;
  readonly node: FrontEndContext;
  readonly settings: StreamSettings;
  /** How often each response code was sent, by its number. */
  readonly codeCounts: number[];
}
