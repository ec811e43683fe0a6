/** Runs the tests of the data volumes on the real image. */
import { testVolumes } from '../deploy/support/volume-tests.ts';
import { Container } from './container.ts';

testVolumes((script, options) => {
  const cleanUps: (() => void)[] = [];
  try {
    // buildah starts no program in a folder that its user cannot enter, and one test mounts such a volume there.
    return new Container({ after: (cleanUp) => cleanUps.push(cleanUp) }).run(script, { ...options, folder: '/' });
  } finally {
    for (const cleanUp of cleanUps) cleanUp();
  }
}, true);
