/** The URIs of links: their parts, their defaults, and errors that never show a password. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { parseUri } from '../../../node/plugin-host/links/uri.ts';

test('a URI names a broker, a login and a virtual host, and is shown without its secrets', () => {
  for (const [text, ...expected] of [
    ['amqp://', 'amqp://', null, 5672, 'guest', 'guest', null],
    ['amqp:///a%2Fb', 'amqp:///a%2Fb', null, 5672, 'guest', 'guest', 'a/b'],
    ['amqp://:1', 'amqp://:1', 'localhost', 1, 'guest', 'guest', null],
    ['amqps://u%40:p%2F+@h/?password=p', 'amqps://h/', 'h', 5671, 'u@', 'p/+', null],
    ['amqp://u:p:@q@[::1]:2/v', 'amqp://[::1]:2/v', '::1', 2, 'u', 'p:@q', 'v'],
  ] as const) {
    const { shown, host, port, user, password, vhost } = parseUri(text);
    assert.deepEqual([shown, host, port, user, password, vhost], expected);
  }
});

test('the refusal of a URI does not repeat it', () => {
  for (const [text, expected] of [
    ['u:secret@h', /^expected amqp\[s\]:/],
    ['amqp://u:secret/@h', /^expected amqp\[s\]:/],
    ['amqp://u:123?secret@h', /^expected amqp\[s\]:/],
    ['amqp://h/a/secret', /^expected amqp\[s\]:/],
    ['stomp://u:secret@h', /^the scheme 'stomp' is not supported, expected amqp or amqps$/],
    ['amqp://u:secret%@h', /^expected UTF-8/],
    ['amqp://h:65536', /^expected a port/],
    ['amqp://h?heartbeat=secret', /^heartbeat: expected a number from 0 to 65535$/],
    ['amqp://h?connection_timeout=0', /^connection_timeout: expected a number from 1 /],
    ['amqp://h?verify=secret', /^verify: expected one of verify_peer, verify_none$/],
    ['amqps://h?keyfile=secret', /^keyfile: only an administrator/],
  ] as const) {
    assert.throws(
      () => parseUri(text, false),
      ({ message }: Error) => expected.test(message) && !message.includes('secret'),
      text,
    );
  }
});
