/** Runs the settings and the script with which the page of a database begins. Only the ports are replaced. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { TestContext } from 'node:test';
import { startHosted } from '../../plugin-host/hosted.ts';
import { repositoryRoot } from '../../support/repository-root.ts';
import { Program } from '../program.ts';

/** Returns the node, and the further code blocks of the page. */
export async function runExample(context: TestContext, name: string, databasePort: number) {
  const page = readFileSync(join(repositoryRoot, 'docs/plugins', name), 'utf8');
  const local = page.replace(/\b(5432|8086)\b/g, `${databasePort}`);
  const [settings, script, ...blocks] = [...local.matchAll(/```\w+\n(.*?)\n```/gs)].map(([, code]) => code!);
  const config = Object.fromEntries(settings!.split('\n').map((line) => line.split(' = ')));
  const { node } = await startHosted(context, {
    config: { ...config, 'management.tcp.ip': '127.0.0.1', 'management.tcp.port': 0 },
  });
  await new Program(context, 'sh', [
    '-ec',
    script!.replaceAll('localhost:15672', `127.0.0.1:${node.ports.management}`),
  ]).finish();
  return { node, blocks };
}
