/** One open port of a protocol plugin. The first client loads the code that serves it. */
import type { Socket } from 'node:net';
import type { Accepted, Acceptor, AcceptSteps } from '../accept/acceptor.ts';
import { PendingSocket } from '../accept/pending-socket.ts';
import { streamAcceptor } from '../accept/stream-acceptor.ts';
import type { ClientSocket } from '../client-socket.ts';
import type { FrontEndContext } from '../front-end-context.ts';
import { Listener } from '../listener.ts';
import type { ListenerStatus } from '../listener-status.ts';
import type { WebSocketPort } from '../websocket/example-types.ts';
import type { PortPlan } from './port-plans.ts';
import type { PortService } from './service.ts';

/** Time for the connections of a closed port to end gracefully. */
const LINGER_MS = 1000;

export interface PortOwner {
  service(): Promise<PortService>;
  /** Returns the WebSocket ports of all protocols. */
  webSocketPorts(): readonly WebSocketPort[];
}

export class PluginPort {
  readonly plan: PortPlan;
  readonly steps: AcceptSteps;
  private readonly context: FrontEndContext;
  private readonly owner: PortOwner;
  private readonly sockets = new Set<Socket>();
  private listener: Listener | null = null;
  private acceptor: Acceptor | null = null;

  constructor(plan: PortPlan, steps: AcceptSteps, context: FrontEndContext, owner: PortOwner) {
    this.plan = plan;
    this.steps = steps;
    this.context = context;
    this.owner = owner;
  }

  /** @throws ListenFault */
  async listen(): Promise<void> {
    const { address, tcp } = this.plan;
    this.listener = await Listener.open(address, { ...tcp, ...this.steps }, this.context, (accepted) =>
      this.accept(accepted),
    );
  }

  /** @throws ListenFault */
  async setListening(isOn: boolean): Promise<void> {
    await this.listener?.setListening(isOn);
  }

  status(): ListenerStatus {
    const { address, protocol, purpose } = this.plan;
    const status = { interface: address.host ?? '[::]', port: this.listener?.port ?? address.port, protocol, purpose };
    return this.steps.tls === null ? status : { ...status, certificates: this.steps.tls.certificates.status() };
  }

  /** Stops accepting. Sockets that the caller does not close, such as those before their login, are destroyed later. */
  close(): void {
    this.listener?.close();
    this.listener = null;
    this.context.timers.after(LINGER_MS, () => {
      for (const socket of this.sockets) socket.destroy();
    });
  }

  private accept(accepted: Accepted): void {
    if (this.acceptor === null || this.listener === null) {
      void this.acceptAfterLoading(accepted);
      return;
    }
    const { socket, ends, leave } = accepted;
    this.sockets.add(socket);
    this.acceptor({
      socket,
      ends,
      leave: () => {
        this.sockets.delete(socket);
        leave();
      },
    });
  }

  private async acceptAfterLoading(accepted: Accepted): Promise<void> {
    const pending = new PendingSocket(accepted, this.context.settings.handshakeTimeoutMs, this.context);
    // The client's certificate is read after the wait, and must still be the one that was verified.
    if ('encrypted' in accepted.socket) {
      accepted.socket.disableRenegotiation();
      accepted.socket.once('error', pending.giveUp);
    }
    try {
      if (this.listener !== null) await this.load();
    } catch (error) {
      // A fault such as a lack of file descriptors. The next client tries again.
      this.context.log.warning(`${this.plan.purpose} could not be started: ${error}`);
    }
    if (this.acceptor === null || this.listener === null) pending.giveUp();
    else if (pending.finish()) this.accept(accepted);
  }

  private async load(): Promise<void> {
    const service = await this.owner.service();
    if ('accept' in service) {
      this.acceptor = service.accept;
      return;
    }
    const serve = (socket: ClientSocket): void => service.serve(socket);
    if (this.plan.webSocket === null) {
      this.acceptor ??= streamAcceptor(this.context.buffers.largeReads, serve);
    } else {
      const { WebSocketAcceptor } = await import('../websocket/websocket-acceptor.ts');
      this.acceptor ??= new WebSocketAcceptor(
        this.plan.webSocket,
        this.context,
        serve,
        this.owner.webSocketPorts,
      ).accept;
    }
  }
}
