/**
 * A node gets more connections than it has file descriptors, from clients that connect again and again and
 * never log in.
 */
import { connect, type Socket } from 'node:net';
import { DESCRIPTORS_OF_NODE } from './cluster.ts';
import { type Fault, pause } from './world.ts';

export const descriptorFaults: readonly Fault[] = [
  {
    name: 'few descriptors',
    run: async (world) => {
      const node = world.random.pick(world.nodes);
      const crowd = new Crowd(node.place.address, node.ports.amqp);
      await crowd.fill(2 * DESCRIPTORS_OF_NODE);
      await pause(world, 1000);
      const { connected } = crowd;
      crowd.leave();
      if (!node.isRunning) throw new Error(`${node.name} has ended: ${node.lastWords()}`);
      return `${node.name}, by ${connected} connections`;
    },
  },
];

class Crowd {
  /** Number of connections so far, including closed ones. */
  connected = 0;
  private readonly host: string;
  private readonly port: number;
  private readonly sockets = new Set<Socket>();
  private isLeaving = false;
  private onConnected = (): void => {};

  constructor(host: string, port: number) {
    this.host = host;
    this.port = port;
  }

  /** Resolves when `size` connections have been opened, including those that were closed since. */
  fill(size: number): Promise<void> {
    return new Promise((resolve) => {
      this.onConnected = () => {
        this.connected++;
        if (this.connected === size) resolve();
      };
      for (let count = 0; count < size; count++) this.add();
    });
  }

  leave(): void {
    this.isLeaving = true;
    for (const socket of this.sockets) socket.destroy();
  }

  /** Opens a connection. When it is closed, the next one is opened. */
  private add(): void {
    const socket = connect(this.port, this.host, this.onConnected);
    this.sockets.add(socket);
    socket.on('error', () => {}); // a refusal: 'close' follows
    socket.on('close', () => {
      this.sockets.delete(socket);
      if (!this.isLeaving) this.add();
    });
  }
}
