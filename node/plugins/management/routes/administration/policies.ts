/** Routes for policies and operator policies. Both have the same form, but need different tags. */

import { type PolicyDefinition, rowKey } from '../../../../../cluster/metadata/definitions.ts';
import { POLICY_SUBJECTS } from '../../../../../cluster/metadata/policy-rules.ts';
import { hiddenMembers } from '../../../../admin/hidden-values.ts';
import { type PlainObject, policyJson } from '../../../../admin/records.ts';
import { policyFromJson } from '../../../../admin/vhosts/policy-operations.ts';
import { wantedOf } from '../../../../http/list-query.ts';
import { json, type Route } from '../../../../http/route.ts';
import { checkUnrestricted } from '../../restrictions.ts';
import { route } from '../../route.ts';
import {
  checkExpected,
  EXPECTED_FIELD,
  existing,
  putAnswer,
  seesSecrets,
  sortedByName,
  unpagedList,
} from './answers.ts';
import { required, requiredText } from './fields.ts';

const KINDS = [
  { base: '/api/policies', table: 'policies', tag: 'policymaker', one: 'a policy', many: 'policies' },
  {
    base: '/api/operator-policies',
    table: 'operatorPolicies',
    tag: 'administrator',
    one: 'an operator policy',
    many: 'operator policies',
  },
] as const;

const BODY = {
  pattern: { type: 'string', isRequired: true, text: 'Regular expression for the names of queues and exchanges.' },
  definition: { type: 'object', isRequired: true, text: 'The settings, such as {"max-length": 1000}.' },
  priority: { type: 'integer', text: 'If several policies match, the highest priority wins. Default: 0.' },
  'apply-to': { type: 'string', text: `One of ${POLICY_SUBJECTS.join(', ')}. Default: all.` },
  ...EXPECTED_FIELD,
} as const;

export const policyRoutes: readonly Route[] = KINDS.flatMap(({ base, table, tag, one, many }): Route[] => {
  const isOperator = table === 'operatorPolicies';
  const path = `${base}/:vhost/:name`;
  const list: Route['handle'] = async ({ params: { vhost }, user, query }, { records, objects }) => {
    const found = [...records.rows(table)].filter((row) =>
      vhost === undefined ? user.mayList(row.vhost) : row.vhost === vhost,
    );
    // RabbitMQ does not have this key, so a response has it only if the request names it.
    const isCounted = found.length > 0 && wantedOf(query).keys?.has('queue_count') === true;
    const counts = isCounted ? await objects.queueCountsOfPolicies() : null;
    const shown = found.map((row) => ({ ...shownPolicy(row), ...(counts && { queue_count: counts.get(row) ?? 0 }) }));
    return unpagedList(shown, sortedByName(query));
  };
  return [
    route('GET', base, 'management', {
      takesVhostHeader: true,
      summary: `Lists the ${many}.`,
      handle: list,
    }),
    route('GET', `${base}/:vhost`, 'management', {
      summary: `Lists the ${many} of a virtual host.`,
      handle: list,
    }),
    route('GET', path, tag, {
      summary: `Returns ${one}.`,
      handle: (request, { records }) => {
        const { vhost = '', name = '' } = request.params;
        const policy = existing(records.get(table, rowKey(vhost, name)));
        return json(seesSecrets(request) ? policyJson(policy) : shownPolicy(policy));
      },
    }),
    route('PUT', path, tag, {
      summary: `Creates or replaces ${one}.`,
      body: BODY,
      handle: async (request, { node, records, policies }) => {
        const {
          params: { vhost = '', name = '' },
          body,
        } = request;
        if (isOperator) checkUnrestricted('areOperatorPoliciesLocked', node);
        const value = { ...body, pattern: requiredText(body, 'pattern'), definition: required(body, 'definition') };
        const current = records.get(table, rowKey(vhost, name));
        checkExpected(
          body,
          current && shownPolicy(current),
          current && seesSecrets(request) ? policyJson(current) : null,
        );
        await policies.set(policyFromJson(vhost, name, value), isOperator);
        return putAnswer(current === null);
      },
    }),
    route('DELETE', path, tag, {
      summary: `Deletes ${one}.`,
      handle: async ({ params: { vhost = '', name = '' } }, { node, policies }) => {
        if (isOperator) checkUnrestricted('areOperatorPoliciesLocked', node);
        await policies.clear(vhost, name, isOperator);
      },
    }),
  ];
});

function shownPolicy(policy: PolicyDefinition): PlainObject {
  return policyJson({ ...policy, definition: hiddenMembers(policy.definition) });
}
