/** Backups in which a leader cannot keep all moved messages. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { writeBytes } from '../../../node/host/binary-files.ts';
import { FrameKind, FrameReader } from '../../../proto/backup/frames.ts';
import { clientOf } from '../../clustered/support/local-cluster.ts';
import { temporaryFolder } from '../../support/temporary-folder.ts';
import { eventually } from '../../support/wait-for.ts';
import { countOf, fill, numbers, QUORUM, run, savedTexts, startNode } from './support.ts';

const JOBS = ['job 0', 'job 1'];

test('moved messages beyond the memory limit cost a further round, or the exit code 0', async (context) => {
  const node = await startNode(context);
  const { channel } = await clientOf(context, node);
  await channel.assertQueue('before');
  await channel.assertQueue('work', QUORUM);
  await channel.assertQueue('after');
  await fill(channel, 'work', ['job 0'], 68e6);
  await fill(channel, 'work', ['job 1']);
  const refill = (queue: string) => channel.purgeQueue(queue).then(() => fill(channel, queue, numbers(18), 1e6));
  const path = join(temporaryFolder('backup'), 'file');
  /** Stalls the backup `stalls` times, at the beginning of `before` and of `after`, and requeues the jobs meanwhile. */
  const save = async (stalls: number) => {
    async function* stalling(parts: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
      const reader = new FrameReader();
      let previous = -1;
      for await (const part of parts) {
        yield part;
        for (const { kind, queue } of reader.push(part)) {
          // `work` may be read out of turn, in the middle of another queue.
          if (kind !== FrameKind.messages || queue === 1 || queue === previous) continue;
          previous = queue;
          if (stalls-- <= 0) continue;
          for (const _ of JOBS) {
            channel.nack((await channel.get('work')) || assert.fail());
            await eventually(2, () => countOf(channel, 'work'));
          }
          await fill(channel, queue === 0 ? 'before' : 'after', numbers(18), 1e6);
        }
      }
    }
    await Promise.all(['before', 'after'].map(refill));
    return run(node, ['backup', path], { writeBytes: (to, parts) => writeBytes(to, stalling(parts)) });
  };
  assert.equal((await save(1)).code, 0);
  assert.deepEqual(
    savedTexts(readFileSync(path)).filter((text) => JOBS.includes(text)),
    JOBS,
  );
  const { code, errors } = await save(5);
  assert.equal(code, 75);
  assert.match(errors, /may lack messages that moved out of or into queue 'work' in vhost '\/'\./);
  for (const queue of ['before', 'work', 'after']) await channel.deleteQueue(queue);
  const restored = await run(node, ['restore', path]);
  assert.deepEqual([restored.code, /Warning: the backup may lack messages/.test(restored.errors)], [0, true]);
});
