// A crowd of clients, in as many processes of clients.mjs as the limit of open files needs. In: a Workshop and a plan.
// Out: how many clients are ready, and the sums of their attempts and of the successful ones.
import { fileURLToPath } from 'node:url';

const program = fileURLToPath(new URL('clients.mjs', import.meta.url));
const clientsPerProcess = 10_000;

export class Crowd {
  #workshop;
  #children = [];
  #reports = [];

  /** @param plan `protocol`, `ports`, `isTls`, `isSubscribing` and `loginMsMax`; for MQTT also `filter` and `hasOwnUser` */
  constructor(workshop, count, plan) {
    this.#workshop = workshop;
    this.count = count;
    for (let first = 0; first < count; first += clientsPerProcess) {
      const child = workshop.start(process.execPath, [program], { stdio: ['ignore', 'inherit', 'inherit', 'ipc'] });
      const place = this.#children.push(child) - 1;
      child.on('message', (report) => (this.#reports[place] = report));
      child.send({ ...plan, first, end: Math.min(first + clientsPerProcess, count) });
    }
  }

  /** @param name `ready`, `attempts`, `arrivals` or `messages` */
  sumOf(name) {
    if (this.#children.some((child) => !child.connected)) throw new Error('a process of the clients has ended');
    return this.#reports.reduce((sum, report) => sum + report[name], 0);
  }

  /** Tells the clients the ports for their next attempts. */
  usePorts(ports) {
    for (const child of this.#children) child.send({ ports });
  }

  async discard() {
    for (const child of this.#children) await this.#workshop.stop(child, 'SIGKILL');
  }
}
