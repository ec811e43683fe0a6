/**
 * Fills this site from its copy. It first deletes all that the site has, so a takeover that was interrupted begins again,
 * and no user or rule of the standby survives. No client can have changed anything, because the site is not active.
 */
import type { Command } from '../../../../cluster/metadata/commands.ts';
import type { SiteRecord } from '../../../../cluster/metadata/site.ts';
import type { MetadataView } from '../../../../cluster/metadata-client.ts';
import { propose } from '../../../admin/metadata-proposer.ts';
import { AdminRefusal } from '../../../base/admin-refusal.ts';
import { queueNames, shortened } from '../../../base/words.ts';
import type { ServedNode } from '../../../plugin-host/built-in.ts';
import type { Copy } from '../copy/copy.ts';
import { exportCopy } from '../copy/export.ts';

const COMMANDS_PER_BATCH = 256;
/** The warnings are stored in the metadata. The log has all of them. */
const WARNINGS_MAX = 50;
const WARNING_CHARACTERS_MAX = 500;
const EVERYTHING = { vhost: '', queue: '', toQueue: '', withAccess: true, isDryRun: false };

/** @param onBytes gets the size of each restored part. @throws AdminRefusal, DamageError */
export async function takeOver(
  node: ServedNode,
  copy: Copy,
  signal: AbortSignal,
  onBytes: (bytes: number) => void,
): Promise<NonNullable<SiteRecord['takeover']>> {
  const { view } = node.metadata;
  const { timeMs, skipped } = copy.state!.round!;
  await emptyVhosts(node);
  const globals = [...view.rows('parameters')].filter(({ component, vhost }) => component === '' && vhost === '');
  await proposeAll(node, [
    ...Array.from(view.rows('users'), ({ name }): Command => ({ type: 'delete-user', name })),
    ...globals.map(({ name }): Command => ({ type: 'delete-parameter', component: '', vhost: '', name })),
  ]);
  async function* parts(): AsyncGenerator<Buffer> {
    for await (const part of exportCopy(copy)) {
      yield part;
      onBytes(part.length);
    }
  }
  const backups = await node.operations.backups();
  const { notes, keepsCopy } = await backups
    .restore(parts(), node.operations.definitions, () => signal.aborted, EVERYTHING)
    .then(
      (result) => ({ notes: result.notes, keepsCopy: false }),
      (error: unknown) => {
        // Everything else was restored, and an item that needs a missing plugin must not keep the clients out.
        if (!(error instanceof AdminRefusal) || error.kind !== 'bad-definitions') throw error;
        return { notes: [error.message], keepsCopy: true };
      },
    );
  const definitions = copy.definitions();
  await deleteOthers(node, definitions);
  // A restore with all access starts every link, also one that was held on the first site.
  const held = [...definitions.rows('parameters')].filter(({ isHeld }) => isHeld === true);
  await proposeAll(
    node,
    held.map((parameter) => ({ type: 'put-parameter', parameter })),
  );
  const stale = skipped.length === 0 ? [] : [`the copy of ${queueNames(skipped, 20)} is older than the round`];
  const lines = [...stale, ...notes].flatMap((note) => note.split('\n'));
  if (lines.length > 0) node.log.warn(`the takeover has warnings: ${lines.join(' ')}`);
  const warnings = shortened(lines, WARNINGS_MAX).map((line) => line.slice(0, WARNING_CHARACTERS_MAX));
  return { roundTimeMs: timeMs, warnings, keepsCopy };
}

/** Deletes all that the vhosts contain. They stay, because a node may import definitions into them at its start. @throws AdminRefusal */
export async function emptyVhosts({ metadata }: ServedNode): Promise<void> {
  for (const { isProtected, ...vhost } of [...metadata.view.rows('vhosts')]) {
    const { name } = vhost;
    if (isProtected === true) await propose(metadata, { type: 'change-vhost', name, changes: { isProtected: false } });
    await propose(metadata, { type: 'delete-vhost', name });
    await propose(metadata, { type: 'put-vhost', vhost, mode: 'create' });
  }
}

/** Deletes the vhosts and users that the first site did not have. A node that starts may have created its default user. */
async function deleteOthers(node: ServedNode, definitions: MetadataView): Promise<void> {
  const othersIn = (table: 'vhosts' | 'users'): string[] =>
    Array.from(node.metadata.view.rows(table), ({ name }) => name).filter(
      (name) => definitions.get(table, name) === null,
    );
  await proposeAll(node, [
    ...othersIn('vhosts').map((name): Command => ({ type: 'delete-vhost', name })),
    ...othersIn('users').map((name): Command => ({ type: 'delete-user', name })),
  ]);
}

async function proposeAll({ metadata }: ServedNode, commands: Command[]): Promise<void> {
  while (commands.length > 0) {
    await Promise.all(commands.splice(0, COMMANDS_PER_BATCH).map((command) => propose(metadata, command)));
  }
}
