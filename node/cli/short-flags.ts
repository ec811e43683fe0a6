/** RabbitMQ's other spellings of the commands' own options. */
import { isIP } from 'node:net';

const SHORT_FLAGS = [
  ...['-a, --all', '-d, --duration', '-E, --enabled', '-e, --if-empty', '-u, --if-unused'],
  ...['-m, --minimal', '-N, --number', '-P, --pid', '-v, --verbose'],
];

/** Flags whose meaning depends on the command. They are replaced before the command line is parsed. */
const FLAGS = new Map([
  ['add_vhost -d', '--description'],
  ['update_vhost_metadata -d', '--description'],
  ['enable_feature_flag -e', '--experimental'],
  ['shutdown --no-wait', '--skip-wait'],
  ['resolve_hostname -a', '--address-family'],
  ['check_port_connectivity -a', '--listener-address'],
]);

/** Returns `-N, --number <count>` for `--number <count>`. */
export function withShortFlag(flag: string): string {
  return flag.replace(/^\S+/, (long) => SHORT_FLAGS.find((both) => both.endsWith(` ${long}`)) ?? long);
}

export function withLongFlags(command: string, words: readonly string[]): readonly string[] {
  const end = words.includes('--') ? words.indexOf('--') : words.length;
  return words.map((word, index) => {
    if (index > end) return word;
    // Here, `--address` with an IP address and no port means the address of listeners, not that of the admin service.
    const address = word === '--address' ? words[index + 1] : /^--address=(.*)/.exec(word)?.[1];
    if (command === 'check_port_connectivity' && isIP(address ?? '') !== 0) return word.replace('--', '--listener-');
    if (word === '-V' && /^list_\w+_(connections|sessions|links)$/.test(command)) return '--verbose';
    return FLAGS.get(`${command} ${word}`) ?? word;
  });
}
