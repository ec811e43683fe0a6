/** Runs a node whose checksums of large inputs are wrong while the file `miscount` is in its data directory. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';

interface Folder {
  readonly exports: { fold?(to: number, count: number): void };
}

const file = join(process.argv[process.argv.indexOf('--data-dir') + 1]!, 'miscount');
// proto/base/bytes/crc32.ts runs its loop in WebAssembly.
const wasm: { Instance: new (...args: never[]) => Folder } = Reflect.get(globalThis, 'WebAssembly');
wasm.Instance = new Proxy(wasm.Instance, {
  construct(Instance, args: never[]): Folder {
    const instance = new Instance(...args);
    const { fold } = instance.exports;
    if (fold === undefined) return instance;
    return { exports: { ...instance.exports, fold: (to, count) => void (existsSync(file) || fold(to, count)) } };
  },
});
await import(new URL('../../../bin/warren', import.meta.url).href);
