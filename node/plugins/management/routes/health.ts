/**
 * Health checks for load balancers and monitoring: status 200, or 503 with a reason. They check the node that is asked,
 * unless they say otherwise.
 */

import type { JsonObject } from '../../../../proto/base/json.ts';
import { listenerProtocolOf } from '../../../admin/listener-names.ts';
import { type CriticalRule, criticalQueues } from '../../../admin/maintenance/critical-queues.ts';
import type { BrokerOperations } from '../../../admin/operations.ts';
import { resourceText } from '../../../broker/refusal.ts';
import { withSilentNodes } from '../../../http/list-query.ts';
import { type Answer, badRequest, json, notFound, type Route } from '../../../http/route.ts';

const OK: JsonObject = { status: 'ok' };

export const healthRoutes: readonly Route[] = [
  check('/api/health/checks/alarms', 'Checks that no node of the cluster has a memory or disk alarm.', async (all) => {
    const { members } = await all.cluster.status();
    const answer = alarmAnswer(members.map(({ name, report }) => ({ node: name, alarms: report?.alarms ?? [] })));
    return withSilentNodes(
      answer,
      members.filter(({ report }) => report === null).map(({ name }) => name),
    );
  }),
  check('/api/health/checks/local-alarms', 'Checks that this node has no memory or disk alarm.', ({ node }) =>
    alarmAnswer([{ node: node.name, alarms: node.status().alarms }]),
  ),
  check('/api/healthchecks/node', 'Checks that this node works and has no alarm.', ({ node }) =>
    alarmAnswer([{ node: node.name, alarms: node.status().alarms }]),
  ),
  check(
    '/api/healthchecks/node/:node',
    'Checks that a member answers and has no alarm.',
    async ({ cluster }, params) => {
      const member = (await cluster.status()).members.find(({ name }) => name === params['node']);
      if (member === undefined) throw notFound();
      if (member.report === null) return json({ status: 'failed', reason: `${member.name} does not answer` }, 503);
      return alarmAnswer([{ node: member.name, alarms: member.report.alarms }]);
    },
  ),
  // A virtual host has no process or database of its own, so it runs whenever the node does.
  check('/api/health/checks/virtual-hosts', 'Checks that all virtual hosts of this node run.', () => json(OK)),
  check(
    '/api/health/checks/port-listener/:port',
    'Checks that this node listens on the port.',
    ({ node }, { port = '' }) => {
      if (!/^\d{1,5}$/.test(port)) throw badRequest('Invalid port');
      const ports = node.status().listeners.map((listener) => listener.port);
      if (ports.includes(Number(port))) return json({ ...OK, port: Number(port) });
      return json({ status: 'failed', reason: 'No active listener', missing: Number(port), ports }, 503);
    },
  ),
  check(
    '/api/health/checks/protocol-listener/:protocol',
    'Checks that this node has a listener for the protocol, such as amqp or http.',
    ({ node }, { protocol = '' }) => {
      const protocols = [...new Set(node.status().listeners.map((listener) => listener.protocol))];
      if (listenerProtocolOf(protocol, protocols) !== null) return json({ ...OK, protocol });
      return json({ status: 'failed', reason: 'No active listener', missing: protocol, protocols }, 503);
    },
  ),
  {
    ...check(
      '/api/health/checks/reached-target-cluster-size',
      'Checks that the cluster has as many members as cluster_formation.target_cluster_size_hint.',
      ({ cluster }) => {
        const { members, target } = cluster.size();
        if (members >= target) return json(OK);
        const online = cluster.runningNodes().length;
        const reason = `target cluster size not reached: ${online} of ${target} nodes are online`;
        return json({ status: 'failed', reason, online, target }, 503);
      },
    ),
    tag: null, // as in RabbitMQ 4, where it is the startup probe of the cluster operator
  },
  criticalCheck(
    '/api/health/checks/node-is-quorum-critical',
    'Checks that quorum queues and streams keep a majority if this node stops.',
    'quorum',
    'There are quorum queues that would lose their quorum if the target node is shut down',
  ),
  criticalCheck(
    '/api/health/checks/node-is-mirror-sync-critical',
    'Checks that the mirrored queues which this node leads have a synchronised mirror.',
    'mirror',
    'There are classic mirrored queues without online synchronised mirrors',
  ),
];

function check(
  path: string,
  summary: string,
  run: (operations: BrokerOperations, params: Readonly<Record<string, string>>) => Answer | Promise<Answer>,
): Route {
  return {
    method: 'GET',
    path,
    tag: 'management',
    summary,
    handle: ({ params }, operations) => run(operations, params),
  };
}

function alarmAnswer(nodes: readonly { readonly node: string; readonly alarms: readonly string[] }[]): Answer {
  const alarms = nodes.flatMap(({ node, alarms }) => alarms.map((resource) => ({ node, resource })));
  if (alarms.length === 0) return json(OK);
  return json({ status: 'failed', reason: 'There are alarms in effect in the cluster', alarms }, 503);
}

const QUEUES_NAMED_MAX = 100;

/**
 * Returns a check for queues that depend on this node. The status covers all queues. The response names only queues
 * that the user may see.
 */
function criticalCheck(path: string, summary: string, rule: CriticalRule, reason: string): Route {
  const handle: Route['handle'] = async (request, operations) => {
    const { objects, node } = operations;
    if (objects.declared.size('nodes') === 1) return json({ ...OK, reason: 'single node cluster' });
    const critical = await criticalQueues(objects, node.name, rule);
    if (critical.length === 0) return json(OK);
    const queues = critical
      .filter(({ vhost }) => request.user.maySee(vhost))
      .slice(0, QUEUES_NAMED_MAX)
      .map(({ name, vhost, type }) => ({
        name,
        readable_name: resourceText('queue', name, vhost),
        virtual_host: vhost,
        type,
      }));
    return json({ status: 'failed', reason, queues }, 503);
  };
  return { method: 'GET', path, tag: 'management', summary, handle };
}
