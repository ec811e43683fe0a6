/** Operations on queues that RabbitMQ does not have. Their names are those of LavinMQ. */

import { resourceText } from '../../../proto/base/resource-text.ts';
import { type CoreOperation, change, TEXT, VHOST } from './declaration.ts';

export const queueOperations: readonly CoreOperation[] = [
  pausing('pause_queue', 'Pausing', 'Stops the deliveries of a queue. It still accepts messages and acknowledgements'),
  pausing('resume_queue', 'Resuming', 'Continues the deliveries of a paused queue'),
];

function pausing(name: 'pause_queue' | 'resume_queue', verb: string, summary: string): CoreOperation {
  return change({
    name,
    group: 'Queues',
    summary,
    tag: 'management',
    fields: { vhost: VHOST, queue: TEXT },
    banner: ({ vhost, queue }) => `${verb} ${resourceText('queue', queue, vhost)} ...`,
    run: async ({ vhost, queue }, { objects }, call) => {
      await call?.checkPermission('configure', 'queue', queue);
      return objects.setPaused(vhost, queue, name === 'pause_queue');
    },
  });
}
