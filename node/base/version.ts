/**
 * The versions that a node reports: its own, and a RabbitMQ version for clients and tools that check it.
 */
import { readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';

export const rabbitmqVersion = '3.13.7';

/** The version in the nearest package.json above the built file. */
export const warrenVersion = readVersion();

function readVersion(): string {
  let folder = dirname(fileURLToPath(import.meta.url));
  for (let level = 0; level < 4; level++) {
    try {
      const content: unknown = JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8'));
      if (typeof content === 'object' && content !== null && 'version' in content) return String(content.version);
    } catch {
      // expected: no package.json in this folder
    }
    folder = dirname(folder);
  }
  return 'unknown';
}
