/** A program that takes pictures of every page of the web UI, in several widths, themes and states of a cluster. */
import { join } from 'node:path';
import { Command, Option } from 'commander';
import { eventually } from '../support/wait-for.ts';
import {
  type Addresses,
  ARABIC_NAME,
  addLinks,
  addQueues,
  addSample,
  KOREAN_NAME,
  routePatterns,
} from './support/sample.ts';
import { screenshots, type Theme } from './support/screenshots.ts';
import { type Lifetime, startUi, type Ui } from './support/ui.ts';

const cleanUps: (() => Promise<void>)[] = [];
const lifetime: Lifetime = { after: (cleanUp) => cleanUps.push(cleanUp) };

async function withLinks(ui: Ui, name: string): Promise<Addresses> {
  const addresses = await addSample(lifetime, ui, name);
  await addLinks(ui, name);
  return addresses;
}

/** The states of the cluster, in order. Each one builds on the previous one. */
const states: Readonly<Record<string, (ui: Ui) => Promise<Addresses>>> = {
  empty: async () =>
    new Map(routePatterns().flatMap((pattern) => (pattern.includes(':') ? [] : [[pattern, `#${pattern}`]]))),
  little: (ui) => withLinks(ui, 'orders'),
  korean: (ui) => withLinks(ui, KOREAN_NAME),
  arabic: (ui) => withLinks(ui, ARABIC_NAME),
  many: async (ui) => {
    await addQueues(ui.api, 10_000);
    return addSample(lifetime, ui, 'invoices');
  },
  down: async (ui) => {
    const addresses = await addSample(lifetime, ui, 'payments');
    const { pid, nodeName } = ui.nodes[2];
    process.kill(pid, 'SIGKILL');
    await eventually(false, async () => (await ui.api.ok('GET', `/api/nodes/${nodeName}`)).running);
    return addresses;
  },
};

const someOf = (flags: string, all: readonly string[]) => new Option(flags).choices(all).default(all, 'all');
const options = new Command('take-screenshots')
  .requiredOption('--out <folder>', 'where to write STATE-PAGE-WIDTH-THEME.png')
  .option('--pages <regex>', 'selects routes such as /queues/:vhost/:name', '')
  .addOption(someOf('--states <names...>', Object.keys(states)))
  .addOption(someOf('--widths <pixels...>', ['360', '1280', '1920']))
  .addOption(someOf('--themes <names...>', ['light', 'dark']))
  .parse()
  .opts<{ out: string; pages: string; states: string[]; widths: string[]; themes: Theme[] }>();

try {
  const ui = await startUi(lifetime);
  await ui.open('#/');
  await ui.page.getByLabel('Refresh interval').selectOption('Every 5 s');
  for (const [state, prepare] of Object.entries(states).filter(([name]) => options.states.includes(name))) {
    for (const [pattern, address] of await prepare(ui)) {
      if (!new RegExp(options.pages).test(pattern)) continue;
      const prefix = join(options.out, [state, ...(pattern.match(/\w+/g) ?? ['overview'])].join('-'));
      await ui.open(address);
      await screenshots(ui.page, prefix, options.widths.map(Number), options.themes);
      console.log(prefix);
    }
  }
} finally {
  await Promise.all(cleanUps.map((cleanUp) => cleanUp()));
}
