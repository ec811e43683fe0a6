/** Routes for the parameters of virtual hosts and for global parameters. */

import type { BrokerOperations } from '../../../../admin/operations.ts';
import { OPERATOR_POLICY, type Parameter } from '../../../../admin/parameters/stored-parameters.ts';
import { type ApiRequest, json, type Route } from '../../../../http/route.ts';
import { checkUnrestricted } from '../../restrictions.ts';
import { route } from '../../route.ts';
import { checkExpected, EXPECTED_FIELD, existing, putAnswer, seesSecrets, unpagedList } from './answers.ts';
import { required } from './fields.ts';

export const parameterRoutes: readonly Route[] = [
  listRoute('/api/parameters', 'Lists the parameters of virtual hosts.'),
  listRoute('/api/parameters/:component', 'Lists the parameters of a component.'),
  listRoute('/api/parameters/:component/:vhost', 'Lists the parameters of a component in a virtual host.'),
  route('GET', '/api/parameters/:component/:vhost/:name', 'policymaker', {
    summary: 'Returns a parameter.',
    handle: (request, operations) => json(existing(selected(request, operations, seesSecrets(request))[0])),
  }),
  route('PUT', '/api/parameters/:component/:vhost/:name', 'policymaker', {
    summary: 'Sets a parameter. The components vhost-limits and operator_policy need the tag administrator.',
    body: {
      value: { type: 'object', isRequired: true, text: 'The value, in the form that the component expects.' },
      ...EXPECTED_FIELD,
    },
    handle: async (request, operations) => {
      const { component = '', vhost = '', name = '' } = request.params;
      if (component === OPERATOR_POLICY) checkUnrestricted('areOperatorPoliciesLocked', operations.node);
      const [current] = selected(request, operations);
      const { body, user } = request;
      checkExpected(body, current, selected(request, operations, seesSecrets(request))[0]);
      await operations.parameters.set({ component, vhost, name }, JSON.stringify(required(body, 'value')), user);
      return putAnswer(current === undefined);
    },
  }),
  route('DELETE', '/api/parameters/:component/:vhost/:name', 'policymaker', {
    summary: 'Deletes a parameter. The components vhost-limits and operator_policy need the tag administrator.',
    handle: async (request, operations) => {
      const { component = '', vhost = '', name = '' } = request.params;
      if (component === OPERATOR_POLICY) checkUnrestricted('areOperatorPoliciesLocked', operations.node);
      await operations.parameters.clear({ component, vhost, name }, request.user);
    },
  }),
  route('GET', '/api/global-parameters', 'policymaker', {
    summary: 'Lists the global parameters.',
    handle: ({ query }, { parameters }) => unpagedList(parameters.listGlobal(), query),
  }),
  route('GET', '/api/global-parameters/:name', 'policymaker', {
    summary: 'Returns a global parameter.',
    handle: (request, { parameters }) => {
      const all = parameters.listGlobal({ withSecrets: seesSecrets(request) });
      return json(existing(all.find((row) => row.name === request.params['name'])));
    },
  }),
  route('PUT', '/api/global-parameters/:name', 'policymaker', {
    summary: 'Sets a global parameter. Those that the broker reads need the tag administrator.',
    body: { value: { type: 'object', isRequired: true, text: 'An object, or any other JSON value.' } },
    handle: async ({ params: { name = '' }, body, user }, { parameters }) =>
      putAnswer(await parameters.setGlobal(name, JSON.stringify(required(body, 'value')), user)),
  }),
  route('DELETE', '/api/global-parameters/:name', 'policymaker', {
    summary: 'Deletes a global parameter. Those that the broker reads need the tag administrator.',
    handle: ({ params: { name = '' }, user }, { parameters }) => parameters.clearGlobal(name, user),
  }),
];

function listRoute(path: string, summary: string): Route {
  return route('GET', path, 'policymaker', {
    takesVhostHeader: path.includes(':component'), // as in RabbitMQ
    summary,
    handle: (request, operations) => unpagedList(selected(request, operations), request.query),
  });
}

/** Returns the parameters that match the path and that the user may read. */
function selected(
  { params: { component, vhost, name }, user }: ApiRequest,
  { parameters }: BrokerOperations,
  withSecrets = false,
): readonly Parameter[] {
  return parameters
    .list(vhost ?? null, { withSecrets })
    .filter(
      (row) => (component === undefined || row.component === component) && (name === undefined || row.name === name),
    )
    .filter((row) => user.mayList(row.vhost));
}
