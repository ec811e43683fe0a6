/** Runs the tests of the data volumes on the imitated image. */
import { execFileSync } from 'node:child_process';
import { after } from 'node:test';
import { isLongRun } from '../support/case-count.ts';
import { repositoryRoot } from '../support/repository-root.ts';
import { type Image, imitateImage } from './support/image.ts';
import { Machine } from './support/machine.ts';
import { type RunContainer, testVolumes } from './support/volume-tests.ts';

const OWN_NETWORK = ['--net', 'sh', '-euc', 'ip link set lo up; exec "$@"', 'sh'];
const RUN_MS_MAX = 120_000;

const cleanUps: (() => void)[] = [];
const owner = { after: (cleanUp: () => void) => cleanUps.unshift(cleanUp) };
after(() => {
  for (const cleanUp of cleanUps) cleanUp();
});
let image: Image | null = null;

const run: RunContainer = (script, { mounts, environment }) => {
  image ??= imitateImage(owner, repositoryRoot);
  const { machine, user } = image;
  const options = { user, mounts, isReadOnly: true, environment: { ...image.environment, ...environment } };
  const start = new Machine(owner, machine).start(script, options);
  return execFileSync('unshare', [...OWN_NETWORK, ...start.words], {
    encoding: 'utf8',
    env: start.environment,
    stdio: 'pipe',
    timeout: RUN_MS_MAX,
    killSignal: 'SIGKILL',
  });
};

function lacksPrograms(): string | false {
  try {
    new Machine(owner).run('command -v node && unshare --net ip link set lo up');
    return false;
  } catch {
    return 'needs ip, network namespaces, and a Node.js below /usr'; // expected on small systems
  }
}

testVolumes(run, isLongRun, Machine.isImpossible() || lacksPrograms());
