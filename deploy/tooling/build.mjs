// Builds all of dist/, and writes the time stamp for setup.mjs.
import { rmSync, utimesSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { allSteps, dist, update } from './build-steps.mjs';
import { readOptions } from './options.mjs';

const usage = `npm run build -- [--update]
Deletes dist/ and builds it again. With --update, it builds only the outdated parts.`;
const options = readOptions(usage, { update: { type: 'boolean' } });

const startedAt = new Date();
if (!options.update) rmSync(dist, { recursive: true, force: true });
await update(allSteps);
// The stamp has the start time of the build, so that a file edited during the build counts as newer.
writeFileSync(join(dist, 'stamp'), `${startedAt.toISOString()}\n`);
utimesSync(join(dist, 'stamp'), startedAt, startedAt);
