// The broker under test: a Warren process of this checkout in its own folder on a free port, or one that is
// already running. In: settings. Out: address, pid, and a function that stops it.
import { execFile, execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { WarrenNode } from '../support/broker-node.mjs';
import { Workshop } from '../support/workshop.mjs';

const workshop = new Workshop();
/** Real-time priority of the broker. That of the witness is higher. */
const brokerPriority = 6;
const wanderMs = 300;

/**
 * Moves the broker to another processor every `wanderMs`. Linux suspends a real-time process for 50 ms after
 * it has used one processor for 950 ms, which would dominate the p99 of the pings.
 */
function wander(pid) {
  let processor = 0;
  return setInterval(() => {
    processor = 1 - processor;
    execFile('taskset', ['--pid', '--cpu-list', String(processor), String(pid)], () => {});
  }, wanderMs);
}

export function runningBroker({ uri, pid, mqttPort }) {
  const { hostname, port, username, password } = new URL(uri);
  const login = username === '' ? {} : { user: decodeURIComponent(username), password: decodeURIComponent(password) };
  const address = { host: hostname, port: Number(port || 5672), mqttPort, ...login };
  return { address, pid, isRunning: () => true, output: () => '', stop: async () => {} };
}

export async function startBroker({ program, settings = {}, nodeFlags = [], folder = null, isRealTime, isMqtt }) {
  const node = Object.assign(new WarrenNode(workshop), { program, nodeFlags });
  if (folder !== null) node.dataDir = join(folder, 'data');
  if (isMqtt) node.settings.push('mqtt.listeners.tcp.default=127.0.0.1:0');
  node.settings.push(...Object.entries(settings).map(([key, value]) => `${key}=${value}`));
  await node.start();
  const { pid, ports } = await node.ready();
  if (isRealTime) {
    execFileSync('chrt', ['--all-tasks', '--rr', '--pid', String(brokerPriority - 1), String(pid)]);
    execFileSync('chrt', ['--rr', '--pid', String(brokerPriority), String(pid)]);
  }
  const wandering = isRealTime ? wander(pid) : null;
  return {
    address: {
      host: '127.0.0.1',
      port: ports.amqp,
      mqttPort: ports.mqtt,
      stompPort: ports.stomp,
      webStompPort: ports.webStomp,
      managementPort: ports.management,
      httpPublishPort: ports.httpPublish,
    },
    pid,
    isRunning: () => node.ending === null,
    output: () => node.output,
    async stop(signal = 'SIGTERM') {
      clearInterval(wandering);
      await node.stop(signal);
      await node.discard();
    },
  };
}
