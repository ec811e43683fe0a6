// Measures `warrenctl backup` and `restore` with persistent messages of 1 KiB: `node bench/backup.mjs`, after
// `npm run build`. The commands go through the first node, and the last one leads the queue. Prints a Markdown table.
import { statSync } from 'node:fs';
import { join } from 'node:path';
import { root } from './support/broker-node.mjs';
import { clusterKinds } from './support/clusters.mjs';
import { describeMachine, markdownTable, number } from './support/figures.mjs';
import { LoadGenerator } from './support/load.mjs';
import { withPeakMemory } from './support/memory.mjs';
import * as option from './support/option-table.mjs';
import { collect, Workshop } from './support/workshop.mjs';

const { megabytes, nodes } = option.read('node bench/backup.mjs [options]', {
  megabytes: option.whole(1000, 'size of the messages. The disk needs room for the file and for each replica'),
  nodes: option.whole(1, 'nodes of both clusters. Each has a replica of the queue'),
});

const withinMs = 3_600_000;
const workshop = new Workshop();
const file = join(workshop.makeFolder('backup'), 'file');

async function measure(cluster, command) {
  const { cookieFile, ports } = cluster.nodes[0];
  const words = ['--cookie-file', cookieFile, '--address', `127.0.0.1:${ports.admin}`, command, file];
  const startMs = performance.now();
  const tool = workshop.start(process.execPath, [join(root, 'bin/warrenctl'), ...words]);
  const ended = collect(tool, withinMs);
  const peaks = await Promise.all([tool.pid, ...cluster.pids].map((pid) => withPeakMemory(pid, () => ended)));
  const { status, stderr } = await ended;
  if (status !== 0) throw new Error(`${command} failed: ${stderr}`);
  const speed = statSync(file).size / 1000 / (performance.now() - startMs);
  const [ofTool, ...ofNodes] = peaks.map(({ peak }) => peak.anonKib / 1024);
  return [command, ...[speed, ofTool, Math.max(...ofNodes)].map((figure) => number(figure))];
}

const [source, target] = [new clusterKinds.warren(workshop, nodes), new clusterKinds.warren(workshop, nodes)];
try {
  await source.start();
  await source.setPolicy('all', '.*', '{"ha-mode":"all"}');
  const leader = { port: source.ports.at(-1), pid: source.pids.at(-1) };
  const count = Math.ceil((megabytes * 1e6) / 1024);
  await new LoadGenerator(workshop).fill(leader, { count, size: 1024, quietMs: 2000, withinMs });
  const rows = [await measure(source, 'backup')];
  await source.discard();
  await target.start();
  rows.push(await measure(target, 'restore'));
  console.log(`${describeMachine()}\n`);
  console.log(markdownTable([`${megabytes} MB`, 'MB/s', 'peak RssAnon of warrenctl, MiB', 'of a node, MiB'], rows));
} finally {
  await source.discard();
  await target.discard();
  workshop.close();
}
