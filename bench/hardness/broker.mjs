// The broker under test: a Warren process of this checkout in its own folder on a free port, or one that is
// already running. In: settings. Out: address, pid, and a function that stops it.
import { execFile, execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';

const root = fileURLToPath(new URL('../..', import.meta.url));
const startMsMax = 20_000;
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
  const own = folder ?? mkdtempSync(join(tmpdir(), 'warren-hardness-'));
  const readyFile = join(own, 'ready.json');
  const all = {
    'listeners.tcp.default': '127.0.0.1:0',
    'distribution.port': '0',
    'log.console.level': 'error',
    ...(isMqtt ? { 'mqtt.listeners.tcp.default': '127.0.0.1:0' } : {}),
    ...settings,
  };
  const words = ['--data-dir', join(own, 'data'), '--ready-file', readyFile];
  for (const [key, value] of Object.entries(all)) words.push('--set', `${key}=${value}`);
  const command = [...nodeFlags, program ?? join(root, 'bin/warren'), ...words];
  const child = spawn(process.execPath, command, { stdio: ['ignore', 'pipe', 'pipe'] });
  let output = '';
  for (const stream of [child.stdout, child.stderr])
    stream.on('data', (chunk) => (output = (output + chunk).slice(-4000)));
  const isRunning = () => child.exitCode === null && child.signalCode === null;
  const giveUpAtMs = performance.now() + startMsMax;
  while (!existsSync(readyFile)) {
    if (!isRunning() || performance.now() > giveUpAtMs) {
      child.kill('SIGKILL');
      throw new Error(`warren does not serve: ${output}`);
    }
    await delay(20);
  }
  const { pid, ports } = JSON.parse(readFileSync(readyFile, 'utf8'));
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
    isRunning,
    output: () => output,
    async stop(signal = 'SIGTERM') {
      clearInterval(wandering);
      if (isRunning()) {
        const ended = once(child, 'exit');
        child.kill(signal);
        const hurry = setTimeout(() => child.kill('SIGKILL'), startMsMax);
        await ended;
        clearTimeout(hurry);
      }
      if (folder === null) rmSync(own, { recursive: true, force: true, maxRetries: 5 });
    },
  };
}
