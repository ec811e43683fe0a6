/** Runs the commands of docs/operating/standby.md in their order, with its settings, and checks the output that it shows. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { countOf, drainTexts, fill } from '../../admin/backup/support.ts';
import { Shell, shellBlocksOf } from '../../support/manual-shell.ts';
import { repositoryRoot } from '../../support/repository-root.ts';
import { temporaryFolder } from '../../support/temporary-folder.ts';
import { Site } from './sites.ts';

const page = readFileSync(join(repositoryRoot, 'docs/operating/standby.md'), 'utf8');

test('the guide sets up a standby, and leads through a drill, a switch and a disaster', async (context) => {
  const folder = temporaryFolder('guide');
  const [east, west, drill] = [
    await Site.plan(context, 'east', 1),
    await Site.plan(context, 'west', 1),
    await Site.plan(context, 'test', 1),
  ];
  const sites: Record<string, Site> = { east, west, test: drill };
  const shellOf = (site: Site) => new Shell(join(repositoryRoot, 'bin'), site.node, folder);
  const configure = (site: Site, other: Site): void => {
    const lines = /```ini\n(.*?)```/s.exec(page)![1]!.matchAll(/^(\S+) = (.*)$/gm);
    const local = (value: string) => value.replace(/^mq\d.*/, other.addresses[0]!).replace('/etc/warren', folder);
    site.settings = Object.fromEntries(lines.map(([, key, value]) => [key, local(value!)]));
  };
  /** What happens before the command that contains the key. */
  const events: Record<string, () => Promise<void>> = {
    'standby follow': async () => {
      configure(east, west);
      configure(west, east);
      await Promise.all([east.start(), west.start()]);
      const channel = await east.channel(context);
      await channel.assertQueue('orders');
      await fill(channel, 'orders', ['first']);
    },
    'standby export': () => west.caughtUp(),
    'standby switch': async () => {
      assert.equal(await countOf(await drill.channel(context), 'orders'), 1);
      await fill(await east.channel(context), 'orders', ['second']);
    },
    'standby take_over': async () => {
      await fill(await west.channel(context), 'orders', ['third']);
      await east.caughtUp();
      await west.kill();
    },
  };
  await drill.start();
  let output = '';
  for (const line of shellBlocksOf(page).flat()) {
    const [, name, command] = /^(\w+)\$ (.*)/.exec(line) ?? [];
    if (command === undefined) {
      assert.ok(output.includes(line), `'${line}' is missing in: ${output}`);
      continue;
    }
    for (const [words, event] of Object.entries(events)) if (command.includes(words)) await event();
    const result = await shellOf(command.includes('warrenctl') ? sites[name!]! : drill).run(command);
    output = result.output + result.errors;
    assert.ok(result.isSuccess, `${line}: ${output}`);
  }
  assert.deepEqual(await drainTexts(await east.channel(context), 'orders'), ['first', 'second', 'third']);
});
