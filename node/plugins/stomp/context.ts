/** The services and settings that all STOMP connections of a node share. */

import type { FrontEndContext } from '../../network/front-end-context.ts';
import type { StompSettings } from './settings.ts';

export interface StompContext {
  readonly node: FrontEndContext;
  readonly settings: StompSettings;
  hasVhost(name: string): Promise<boolean>;
}
