/**
 * The reporter of node:test for run-files.ts. It prints failures and diagnostics, and after each file one line for
 * deploy/tooling/test.mjs: `file ended: {"passed":3,"failed":0,"skipped":0}`.
 */
import type { TestEvent } from 'node:test/reporters';
import { inspect } from 'node:util';

export default async function* report(events: AsyncIterable<TestEvent>): AsyncGenerator<string> {
  let counts = { passed: 0, failed: 0, skipped: 0 };
  for await (const { type, data } of events) {
    if (type === 'test:diagnostic') yield `# ${data.message}\n`;
    if (type !== 'test:pass' && type !== 'test:fail') continue;

    const isSuite = data.details.type === 'suite';
    if (data.skip !== undefined || data.todo !== undefined) {
      counts.skipped++;
    } else if (type === 'test:pass') {
      if (!isSuite) counts.passed++;
    } else if (!isSuite || !hasFailedSubtests(data.details.error)) {
      counts.failed++;
      yield `not ok: ${data.name}\n${textOf(data.details.error.cause ?? data.details.error)}\n\n`;
    }

    if (data.nesting === 0) {
      yield `\nfile ended: ${JSON.stringify(counts)}\n`;
      counts = { passed: 0, failed: 0, skipped: 0 };
    }
  }
}

/** Returns false if the suite has failed for a reason of its own: in a hook, or while its file was loaded. */
function hasFailedSubtests(error: Error): boolean {
  return 'failureType' in error && error.failureType === 'subtestsFailed';
}

function textOf(error: unknown): string {
  return inspect(error, { depth: 4 }).replace(/^/gm, '  ');
}
