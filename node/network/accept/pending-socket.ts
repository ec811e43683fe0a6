/**
 * An accepted connection that waits for the header of a proxy or for the TLS handshake. It has a time limit. It also
 * counts as a pending handshake, so it is closed first when the node has too many connections.
 */

import type { TimerHandle } from '../../base/timers.ts';
import type { AcceptContext, Accepted } from './acceptor.ts';
import type { PendingHandshake } from './handshakes.ts';

export class PendingSocket implements PendingHandshake {
  readonly accepted: Accepted;
  private readonly context: AcceptContext;
  private readonly timer: TimerHandle;
  private isPending = true;

  constructor(accepted: Accepted, timeoutMs: number, context: AcceptContext) {
    this.accepted = accepted;
    this.context = context;
    this.timer = context.timers.after(timeoutMs, this.giveUp);
    accepted.socket.on('error', ignoreFault).once('close', this.giveUp);
    context.handshakes.begin(this);
  }

  /** Ends the waiting. Returns false if the connection was closed before. */
  finish(): boolean {
    if (!this.isPending) return false;
    this.isPending = false;
    this.timer.cancel();
    this.accepted.socket.off('close', this.giveUp);
    this.context.handshakes.end(this);
    return true;
  }

  readonly giveUp = (): void => {
    this.finish();
    this.accepted.socket.destroy();
    this.accepted.leave();
  };
}

/** A network fault is followed by 'close'. */
function ignoreFault(): void {}
