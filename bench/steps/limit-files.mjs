// Files at their limits that a running node reads. They need other settings, so they get a further node with the probe.
// `part` returns the share of a limit that the scene uses.
import { execFileSync } from 'node:child_process';
import { mkdirSync, renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { WarrenNode } from '../support/broker-node.mjs';
import * as frames from '../support/frames.mjs';
import { times } from './limit-tools.mjs';

export function fileOperations(stage, part) {
  return {
    'a revocation list of 8 MiB': () => replaceList(stage, revocationList(part(160_000))),
    'one in PEM format': () => {
      const lines = revocationList(part(115_000))
        .toString('base64')
        .replace(/.{1,64}/g, '$&\n');
      return replaceList(stage, `-----BEGIN X509 CRL-----\n${lines}-----END X509 CRL-----\n`);
    },
  };
}

/** The list has expired, so the node warns when it has read it. */
async function replaceList(stage, contents) {
  const node = new WarrenNode(stage.cluster.workshop);
  const [key, certificate, lists, list] = ['key', 'certificate', 'lists', 'list'].map((name) =>
    join(node.folder, name),
  );
  const request = 'req -x509 -newkey rsa:2048 -nodes -subj /CN=localhost'.split(' ');
  execFileSync('openssl', [...request, '-keyout', key, '-out', certificate], { stdio: 'ignore' });
  mkdirSync(lists);
  const options = {
    keyfile: key,
    certfile: certificate,
    cacertfile: certificate,
    verify: 'verify_peer',
    crl_check: true,
  };
  node.settings = [
    ...Object.entries(options).map(([name, value]) => `ssl_options.${name}=${value}`),
    ...['ssl_options.crl_sources.0=dir', `ssl_options.crl_sources.0.path=${lists}`],
    ...['listeners.ssl.default=127.0.0.1:0', 'log.console.level=warning'],
  ];
  node.variables = stage.cluster.variables;
  try {
    await node.start();
    await node.ready();
    writeFileSync(list, contents);
    renameSync(list, join(lists, 'list.crl'));
    await stage.until(() => node.output.includes('has expired'));
    await node.stop(); // a kill could come before the probe has recorded the last step
  } finally {
    await node.discard();
  }
}

/** Each entry has a reason, and takes 52 bytes. The list has no valid signature, which only a login would notice. */
function revocationList(count) {
  const hex = (text) => Buffer.from(text, 'hex');
  const sequence = (...parts) => Buffer.concat([hex('3084'), frames.longString(Buffer.concat(parts))]);
  const time = Buffer.from('\x17\x0d200101000000Z');
  const algorithm = sequence(hex('06032b6570'));
  const issuer = hex('300d310b300906035504030c026361');
  const reason = hex('300c300a0603551d1504030a0101');
  const entry = (i) => Buffer.concat([hex(`30320213${'01'.repeat(15)}`), frames.uint32(i), time, reason]);
  const signed = sequence(algorithm, issuer, time, time, sequence(Buffer.concat(times(count, entry))));
  return sequence(signed, algorithm, hex('030100'));
}
