/** The routes of the management API, including those that other plugins add. */
import { apiRoutes as withAdded } from '../../../../node/plugins/management/routes/all.ts';
import { partsOfNode } from '../../../support/broker/parts-of-node.ts';

const { added } = await partsOfNode();

export const apiRoutes = withAdded((await Promise.all(added.routes.map((load) => load()))).flat());
