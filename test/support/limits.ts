/** The limits of a broker in tests. */
import { type Limits, limitsOf } from '../../node/broker/base/limits.ts';
import { NodeShares } from '../../node/broker/base/shares.ts';
import { ClientMemory, MemoryHolder } from '../../node/broker/front-end/client-memory.ts';
import type { ReplyTime } from '../../node/broker/front-end/reply-to.ts';

/** Returns the limits of a node with this much memory, and with small windows. */
export function limitsAt(bytes: number): Limits {
  const memory = { alarmBytes: bytes, heapBytes: bytes, heapAlarmBytes: bytes };
  return limitsOf({ ...memory, windowBytesMax: 1_000_000, unwrittenBytesMax: 1_000_000 });
}

export const LIMITS = limitsAt(Number.POSITIVE_INFINITY);

/** For direct replies whose client never stalls. */
export const NO_TIME: ReplyTime = { clock: { monotonicMs: () => 0, wallMs: () => 0 }, deadlines: { set() {} } };

export function clientMemoryOf(limits: Partial<Limits> = {}): ClientMemory {
  const all = { ...LIMITS, ...limits };
  return new ClientMemory(new NodeShares(all.sharedBytesMax), all);
}

/** Returns a holder that no test fills. */
export function roomyHolder(): MemoryHolder {
  return new MemoryHolder(clientMemoryOf(), '/', { onMemoryRefused() {} });
}
