/** The services and settings that all STOMP connections of a node share. */

import type { FrontEndContext } from '../../network/front-end-context.ts';
import type { StompSettings } from './settings.ts';

/** STOMP has no channels. Lists, statistics and traces show each connection with one channel of this number. */
export const CHANNEL_NUMBER = 1;

export interface StompContext {
  readonly node: FrontEndContext;
  readonly settings: StompSettings;
  hasVhost(name: string): Promise<boolean>;
}
