// Steps that could handle all metadata: a node returns and catches up from the log or from a snapshot, while
// declarations continue. Thousands of queues are imported, or belong to clients of a node that is lost.
import { setTimeout as sleep } from 'node:timers/promises';
import * as frames from '../support/frames.mjs';
import { management } from './crowds.mjs';
import { openAll, openDevice } from './departures.mjs';

/** Twice the entries that the metadata log always keeps, and a few more. */
const fewCount = 2200;
/** A long argument, so that few declarations outgrow the log. */
const padding = 'x'.repeat(50_000);
const clientCount = 100;
const failoverMs = 3000;
const DISCONNECT = Buffer.of(0xe0, 0);

export const metadataScenes = [
  { title: 'snapshot', size: 100_000, operations: snapshot },
  { title: 'import', size: 5000, operations: imported },
  { title: 'sessions', size: 20_000, operations: sessions },
  { title: 'reply queues', size: 5000, operations: replyQueues },
];

function snapshot(stage, count) {
  const bindAll = async (prefix) => {
    const shared = { vhost: '/', source: 'amq.topic', destination: 'tested', destination_type: 'queue' };
    const all = Array.from({ length: count }, (_, i) => ({ ...shared, routing_key: `${prefix}.${i}.*` }));
    while (all.length > 0) await management(stage, 'definitions', { bindings: all.splice(0, 50_000) }); // 10 MB at most
  };
  const outgrowLog = async () => {
    const channel = await stage.channel();
    const chars = 2.2 * Math.max(16 * 1024 * 1024, 256 * count);
    for (let i = 0; i < chars / padding.length / 2; i++) {
      await channel.bindQueue('tested', 'amq.direct', '', { padding });
      await channel.unbindQueue('tested', 'amq.direct', '', { padding });
    }
  };
  const returnsAfter = (changes) => async () => {
    await stage.end('mirror', 'SIGKILL');
    await changes();
    await whileDeclaring(stage, () => stage.heal());
  };
  return {
    import: async () => {
      await (await stage.channel('leader')).assertQueue('tested');
      await bindAll('user');
    },
    [`a node returns after ${fewCount} declarations`]: returnsAfter(async () => {
      const channel = await stage.channel();
      for (let i = 0; i < fewCount; i++) await channel.bindQueue('tested', 'amq.direct', `few${i}`);
    }),
    'it returns to a snapshot with few changes': returnsAfter(outgrowLog),
    'it returns to a snapshot in which all bindings differ': returnsAfter(async () => {
      const channel = await stage.channel('leader');
      await channel.deleteQueue('tested');
      await channel.assertQueue('tested');
      await bindAll('other');
      await outgrowLog();
    }),
  };
}

let declaredCount = 0;

async function whileDeclaring(stage, operation) {
  const channel = await stage.channel();
  let isOver = false;
  const declare = async () => {
    while (!isOver) await channel.bindQueue('tested', 'amq.direct', `meanwhile${declaredCount++}`);
  };
  await Promise.all([declare(), operation().finally(() => (isOver = true))]);
}

function imported(stage, count) {
  const vhost = 'imported';
  const each = (rowOf) => Array.from({ length: count }, (_, i) => ({ vhost, ...rowOf(`q${i}`) }));
  const definitions = {
    vhosts: [{ name: vhost }],
    queues: each((name) => ({ name, durable: true, arguments: { 'x-queue-type': 'quorum' } })),
    bindings: each((name) => ({
      source: 'amq.direct',
      destination: name,
      destination_type: 'queue',
      routing_key: name,
    })),
  };
  return {
    'quorum queues': () => management(stage, 'definitions', definitions),
    'the same again': () => management(stage, 'definitions', definitions),
    export: async () => (await management(stage, 'definitions')).arrayBuffer(),
    'a policy changes all': () => stage.control('set_policy', '-p', vhost, 'all', '.*', '{"max-length":5}'),
    ...lossAndReturn(stage),
    'a node is forgotten': async () => {
      await stage.end('mirror', 'SIGKILL');
      await sleep(failoverMs);
      await stage.control('forget_cluster_node', stage.cluster.nodes[stage.roles.mirror].nodeName);
    },
    'delete their vhost': () => stage.control('delete_vhost', vhost),
  };
}

/** Persistent MQTT sessions, of which a third is connected to the node that is lost. */
function sessions(stage, count) {
  const roles = Object.keys(stage.roles);
  return {
    connect: () =>
      openAll(count, async (index) => {
        const role = roles[index % roles.length];
        const socket = await openDevice(stage.portOf('mqtt', role), index);
        if (role !== 'mirror') socket.end(DISCONNECT);
      }),
    ...lossAndReturn(stage),
  };
}

function replyQueues(stage, count) {
  const declareSome = async (first) => {
    const client = await stage.client('mirror');
    client.failed.catch(() => {}); // its node will be lost
    for (let i = first; i < count; i += clientCount) {
      await client.ask(frames.declareQueue(1, `reply${i}`, { exclusive: true }), frames.id.declareOk);
      await client.ask(frames.bind(1, `reply${i}`, 'amq.fanout'), frames.id.bindOk);
    }
  };
  const declare = () => openAll(clientCount, declareSome);
  return {
    declare,
    ...lossAndReturn(stage),
    'declare again': declare,
    'the node hangs, is killed, and returns': async () => {
      const pid = stage.cluster.pids[stage.roles.mirror];
      process.kill(pid, 'SIGSTOP');
      await sleep(failoverMs);
      await stage.end('mirror', 'SIGKILL');
      await stage.heal();
    },
  };
}

function lossAndReturn(stage) {
  return {
    'a node crashes': () => stage.end('mirror', 'SIGKILL').then(() => sleep(failoverMs)),
    'it returns': () => stage.heal(),
  };
}
