/** How the web UI shows an alarm. The node runs in this process, so that the test can raise the alarm. */
import { test } from 'node:test';
import type { AlarmSetter } from '../../node/alarms/alarm-setter.ts';
import { amqpClient } from '../plugins/management/objects/support.ts';
import { startApiNode } from '../plugins/management/support/api.ts';
import { startBrowser } from './support/ui.ts';

test('an alarm appears as the cause of a blocked connection, as the state of its node, and in charts', async (context) => {
  let alarms: AlarmSetter | undefined;
  const { node, api } = await startApiNode(context, {
    testing: { onOperable: (operable) => void (alarms = operable.alarms) },
  });
  const { page, open } = await startBrowser(context, `http://127.0.0.1:${api.port}/`);
  const { channel } = await amqpClient(node.ports.amqp, '/');
  alarms?.set('disk', true);
  channel.sendToQueue('any', Buffer.from('blocked'));

  await open('#/connections');
  await page.getByRole('cell', { name: /^blocked since [\d :-]+: low on disk$/ }).waitFor();

  await open(`#/nodes/${node.name}`);
  await page.getByText('disk alarm', { exact: true }).first().waitFor();
  alarms?.set('disk', false);
  await page.getByRole('button', { name: 'Hour', exact: true }).click();
  const mark = `disk alarm on ${node.name}; disk alarm on ${node.name} ended`;
  await page.getByRole('list', { name: 'Events' }).getByText(mark).waitFor();
});
