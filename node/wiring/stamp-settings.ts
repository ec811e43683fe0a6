/** Creates the message stamp from the settings of message interceptors. */
import { MessageStamp, type StampMode } from '../broker/front-end/message-stamp.ts';
import type { NodeConfig } from '../config/config.ts';

/** Returns null if no header is added. @param nowMs wall clock milliseconds */
export function stampOf(
  { stampsTime, stampsNode }: Pick<NodeConfig, 'stampsTime' | 'stampsNode'>,
  nodeName: string,
  nowMs: () => number,
): MessageStamp | null {
  if (stampsTime === null && stampsNode === null) return null;
  return new MessageStamp(modeOf(stampsTime), modeOf(stampsNode), nodeName, nowMs);
}

function modeOf(isOverwriting: boolean | null): StampMode {
  if (isOverwriting === null) return null;
  return isOverwriting ? 'overwrite' : 'keep';
}
