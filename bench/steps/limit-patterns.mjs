// Selectors, filters, and the patterns of policies, permissions and bindings, at their limits.
// `part` returns the share of a limit that the scene uses.
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { promisify } from 'node:util';
import rhea from 'rhea';
import { WarrenNode } from '../support/broker-node.mjs';
import * as frames from '../support/frames.mjs';
import { api, nameOf, randomText, send, times, withAmqp10 } from './limit-tools.mjs';

/** Each of these takes all its steps on a name of `slowName`. */
const slowPatterns = ['^(a+)+\\1$', '(?:a|a|a|a){1,200}b'];
const slowName = (number) => `${'a'.repeat(240)}-${number}`;
const topicWords = 127;
const topicKey = times(topicWords, () => 'a').join('.');

export function patternOperations(stage, part) {
  const setPolicies = (definition) =>
    Promise.all(slowPatterns.map((pattern, i) => api(stage, 'PUT', `policies/%2f/slow${i}`, { pattern, definition })));
  const importAll = (kind, count, fields) =>
    api(stage, 'POST', 'definitions', { [kind]: times(count, (i) => ({ vhost: '/', durable: true, ...fields(i) })) });
  return {
    '100 selectors of 30 patterns, a property of 30 kB': () =>
      selectors(stage, 'usual', part(100), 30, randomText(30_000)),
    '100 selectors that use all their steps': () => selectors(stage, 'full', part(100), 100, randomText(130_000, 'ab')),
    'a filter that uses all its steps, on 100 messages': () => filter(stage, part(100)),
    'declare 500 queues': () => importAll('queues', part(500), (i) => ({ name: slowName(i) })),
    'two policies use all their steps on them': () => setPolicies({ 'max-length': 5 }),
    'change the policies and list the queues': async () => {
      for (const node of stage.cluster.nodes) await enableFederation(node);
      await setPolicies({ 'federation-upstream-pattern': slowPatterns[0] });
      await api(stage, 'GET', 'queues');
      await stage.control('list_queues', 'name', 'policy');
    },
    'explain a policy': () => stage.control('explain', 'policy', 'slow0'),
    'import 100 more queues': () => importAll('queues', part(100), (i) => ({ name: slowName(`q${i}`) })),
    'import 500 exchanges': () => importAll('exchanges', part(500), (i) => ({ name: slowName(i), type: 'direct' })),
    'a node crashes and returns': () => stage.end('mirror', 'SIGKILL').then(() => stage.heal()),
    'a list filter takes most of its steps': () =>
      api(stage, 'GET', `queues?page=1&use_regex=true&name=${encodeURIComponent('a*a*b')}`).catch(() => {}),
    'policies with 2,000 groups': async () => {
      const pattern = `${'()'.repeat(part(2000))}(?:(?=a)a|a)*\\1b`;
      await api(stage, 'PUT', 'policies/%2f/slow0', { pattern, definition: { 'max-length': 5 } });
      await Promise.all([0, 1].map((i) => api(stage, 'DELETE', `policies/%2f/slow${i}`)));
    },
    'a topic permission, and 250 keys in CC': async () => {
      const write = `${slowPatterns[1].replace('200', '25')}|-`;
      await api(stage, 'PUT', 'topic-permissions/%2f/guest', { exchange: 'amq.topic', write, read: '.*' });
      await send(await stage.channel(), 'amq.topic', slowName(0), { CC: times(part(250), slowName) });
      await api(stage, 'DELETE', 'topic-permissions/%2f/guest');
    },
    '1,000 topic patterns of 127 words, and 10 keys in CC': async () => {
      const channel = await stage.channel();
      await channel.assertQueue('topics');
      const wordOf = (i, place) => (place % 2 === 0 ? '#' : (i >> (place >> 1)) & 1 && place < 20 ? '*' : 'a');
      await importAll('bindings', part(1000), (i) => ({
        ...{ source: 'amq.topic', destination: 'topics', destination_type: 'queue' },
        routing_key: times(topicWords, (place) => wordOf(i, place)).join('.'),
      }));
      await send(channel, 'amq.topic', topicKey, { CC: times(10, () => topicKey) });
    },
    'those, and so many keys that the message is refused': async () =>
      send(await stage.channel(), 'amq.topic', topicKey, { CC: times(240, () => topicKey) }).then(
        () => Promise.reject(new Error('it was routed')),
        () => {},
      ),
    '8,000 keys in CC that match 10,000 bindings': async () => {
      const channel = await stage.channel();
      await channel.assertExchange('wide', 'fanout');
      const shared = { source: 'wide', destination: 'topics', destination_type: 'queue' };
      await importAll('bindings', part(10_000), (i) => ({ ...shared, routing_key: `${i}` }));
      await send(channel, 'wide', '', { CC: times(part(8000), nameOf) });
    },
  };
}

function enableFederation({ cookieFile, ports }) {
  const address = ['--cookie-file', cookieFile, '--address', `127.0.0.1:${ports.admin}`];
  const words = ['plugins', 'enable', 'rabbitmq_federation', ...address];
  return promisify(execFile)(join(WarrenNode.checkout, 'bin/warrenctl'), words);
}

/** Only the last pattern of each selector matches. */
async function selectors(stage, exchange, count, patternCount, text) {
  const channel = await stage.channel();
  await channel.assertExchange(exchange, 'x-jms-topic');
  const queues = times(count, (i) => `${exchange}${i}`);
  const like = (pattern) => `{'like',{'ident',<<"p">>},<<"${pattern}">>,'no_escape'}`;
  for (const queue of queues) {
    const likes = times(patternCount - 1, () => like(`%${randomText(30, text)}%`));
    const selector = `${[...likes, like('%the end%')].reduce((left, right) => `{'or',${left},${right}}`)}.`;
    await channel.assertQueue(queue, { exclusive: true });
    await channel.bindQueue(queue, exchange, '', { rjms_erlang_selector: selector });
  }
  const headers = frames.table([['p', frames.textValue(`${text}the end.`)]]);
  await stage.publish(1, () => ({ exchange, headers }));
  if (patternCount * text.length > 1_000_000) return;
  for (const queue of queues) if ((await channel.get(queue)) === false) throw new Error(`${queue} has no message`);
}

async function filter(stage, count) {
  const channel = await stage.channel();
  await channel.assertQueue('filtered', { arguments: { 'x-queue-type': 'stream' } });
  // The pattern almost matches in every place, and each place fails at another character.
  const period = `${'a'.repeat(999)}b`;
  for (let i = 0; i < count; i++) await send(channel, '', 'filtered', { headers: { p: period.repeat(60) } });
  await send(channel, '', 'filtered', { headers: { p: 'last' } });
  const sql = [...times(4, () => `p LIKE '%${'a'.repeat(1000)}%'`), "p = 'last'"].join(' OR ');
  await withAmqp10(stage, (connection) => {
    const filters = {
      'rabbitmq:stream-offset-spec': rhea.types.wrap_described('first', 'rabbitmq:stream-offset-spec'),
      'sql-filter': rhea.types.wrap_described(sql, 'amqp:sql-filter'),
    };
    return once(connection.open_receiver({ source: { address: '/queues/filtered', filter: filters } }), 'message');
  });
}
