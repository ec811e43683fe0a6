/** The services, settings and reused objects that all AMQP 1.0 connections of a node share. */
import type { Disposition, Flow, Transfer } from '../../../proto/amqp10/delivery-frames.ts';
import type { OutgoingMessage } from '../../../proto/amqp10/outgoing-message.ts';
import type { NodeParts } from '../../admin/node-parts.ts';
import type { FrontEndContext } from '../../network/front-end-context.ts';
import type { Amqp10Settings } from './settings.ts';

export interface Amqp10Context {
  readonly parts: NodeParts;
  readonly node: FrontEndContext;
  readonly settings: Amqp10Settings;
  /** The largest frame in both directions. */
  readonly frameBytesMax: number;
  readonly transfer: Transfer;
  readonly disposition: Disposition;
  readonly flow: Flow;
  readonly outgoing: OutgoingMessage;
}
