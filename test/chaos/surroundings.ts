/**
 * Loaded into a node before its program. It changes three things for this node:
 *
 *   WARREN_CHAOS_HOSTS   JSON with addresses by host
 *   WARREN_CHAOS_DNS     a file with `fail`, or with the delay of each lookup of a name in milliseconds
 *   WARREN_CHAOS_CLOCK   a file with the error of the clock in milliseconds
 */
import dns, { type LookupAddress, type LookupOptions } from 'node:dns';
import { readFileSync } from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { isIP } from 'node:net';
import { setTimeout as delay } from 'node:timers/promises';

type Answer = (error: unknown, found?: string | LookupAddress[], family?: number) => void;

const LOOK_MS = 200;
const hosts: Readonly<Record<string, string>> = JSON.parse(process.env['WARREN_CHAOS_HOSTS'] ?? '{}');
const dnsFile = process.env['WARREN_CHAOS_DNS'] ?? '';
const clockFile = process.env['WARREN_CHAOS_CLOCK'];

function faultIn(file: string): string {
  try {
    return readFileSync(file, 'latin1');
  } catch {
    return ''; // there is no file, so there is no fault
  }
}

const systemLookup = dns.promises.lookup;
async function lookup(host: string, options: LookupOptions = {}): Promise<LookupAddress | LookupAddress[]> {
  const fault = isIP(host) === 0 ? faultIn(dnsFile) : '';
  if (fault === 'fail') throw Object.assign(new Error(`getaddrinfo EAI_AGAIN ${host}`), { code: 'EAI_AGAIN' });
  if (fault !== '') await delay(Number(fault));
  return systemLookup(hosts[host] ?? host, options);
}

/** The form that sockets use. */
function lookupWithCallback(host: string, ...rest: [Answer] | [LookupOptions, Answer]): void {
  const [options, answer] = rest.length === 1 ? [{}, ...rest] : rest;
  lookup(host, options).then(
    (found) => (Array.isArray(found) ? answer(null, found) : answer(null, found.address, found.family)),
    answer,
  );
}

Object.assign(dns.promises, { lookup });
Object.assign(dns, { lookup: lookupWithCallback });
syncBuiltinESMExports();

if (clockFile !== undefined) {
  const now = Date.now;
  let offsetMs = 0;
  const look = (): void => {
    offsetMs = Number(faultIn(clockFile));
  };
  look();
  setInterval(look, LOOK_MS).unref();
  Date.now = () => now() + offsetMs;
}
