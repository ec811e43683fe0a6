/** Runs `warren` after taking the port of its `--port`, as any connection of the machine can. Usage: as `warren`. */
import { once } from 'node:events';
import { createServer } from 'node:net';
import { main } from '../../../node/main.ts';

const [host, port] = process.argv[process.argv.indexOf('--port') + 1]!.split(':');
await once(createServer().listen(Number(port), host).unref(), 'listening');
await main(process.argv.slice(2));
