/** Replaces DNS in a node that is started with `--import`: pod `mq-N` has the address 127.0.0.(N+1). */
import { promises as dns } from 'node:dns';

Object.assign(dns, {
  async lookup(host: string) {
    const ordinal = /^mq-(\d)\.mq-nodes$/.exec(host)?.[1];
    if (ordinal === undefined) throw new Error(`ENOTFOUND ${host}`);
    return [{ address: `127.0.0.${Number(ordinal) + 1}`, family: 4 }];
  },
  resolveTxt: async () => [],
});
