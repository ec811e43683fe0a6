/** The tests that need a temporary machine also run in a container, where all files are on an overlay. */
import assert from 'node:assert/strict';
import { dirname } from 'node:path';
import { test } from 'node:test';
import { repositoryRoot } from '../support/repository-root.ts';
import { Machine } from './support/machine.ts';

test('a machine works inside another one, and leaves nothing behind', { skip: Machine.isImpossible() }, (context) => {
  const program = `import('/src/dist/test/deploy/support/machine.js').then(({ Machine }) =>
    console.log(new Machine({ after() {} }).run('echo changed >/etc/own; cat /etc/own')))`;
  const said = new Machine(context).run('mkdir $TMPDIR; /node/node --eval "$PROGRAM"; ls $TMPDIR', {
    mounts: { '/src': repositoryRoot, '/node': dirname(process.execPath) },
    environment: { TMPDIR: '/var/on-overlay', PROGRAM: program },
  });
  assert.equal(said, 'changed\n\n');
});
