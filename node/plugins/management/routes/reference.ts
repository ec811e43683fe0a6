/** Routes of the API reference: the OpenAPI document and its page. */
import type { BrokerOperations } from '../../../admin/operations.ts';
import { genericRoutes } from '../../../http/operation-routes.ts';
import { json, type Route } from '../../../http/route.ts';

/** @param allRoutes returns the whole table, which includes the routes returned here */
export function referenceRoutes(allRoutes: () => readonly Route[], tag: Route['tag']): readonly Route[] {
  const described = (broker: BrokerOperations): readonly Route[] => [
    ...allRoutes().filter((route) => !own.includes(route)),
    ...genericRoutes(broker),
  ];
  const document: Route['handle'] = async (_request, broker) => {
    const { openApiDocument } = await import('../openapi/document.ts');
    return json(openApiDocument(described(broker)));
  };
  const page: Route['handle'] = async (_request, broker) => {
    const { PAGE_POLICY, referencePage } = await import('../openapi/page.ts');
    return {
      status: 200,
      headers: { 'content-security-policy': PAGE_POLICY },
      body: { type: 'text', contentType: 'text/html; charset=utf-8', pieces: referencePage(described(broker)) },
    };
  };
  const common = { method: 'GET', tag, isShared: true } as const;
  const own: readonly Route[] = [
    { ...common, path: '/api/openapi.json', summary: 'Returns the OpenAPI document.', handle: document },
    ...['/api', '/api/index.html'].map((path) => ({ ...common, path, summary: 'Shows all routes.', handle: page })),
  ];
  return own;
}
