/** The common part of the tabs of a queue: it reads the queue, and shows its name, its actions and the tabs. */
import './queues.css';
import type { ComponentChildren } from 'preact';
import { href, navigate } from '../../address.ts';
import { path, type Query, withQuery } from '../../api/client.ts';
import { useApi } from '../../api/use-api.ts';
import { DialogButton } from '../../components/dialog.tsx';
import { Loaded, Page, Tabs } from '../../components/page.tsx';
import { Badge, Name } from '../../components/text.tsx';
import { refusalOf } from '../../findings/permissions.ts';
import { PublishForm } from '../exchanges/publish-form.tsx';
import { flagsOf } from './labels.tsx';
import { PauseButton } from './pause.tsx';
import { RemovalButtons } from './removal.tsx';
import { RetryButton, retriesOf } from './retry.tsx';
import type { QueueDetails, QueueName } from './types.ts';

const FIELDS =
  'name,vhost,type,state,paused,durable,auto_delete,exclusive,messages,messages_ready,messages_unacknowledged,messages_delayed,messages_scheduled,consumers';

interface QueueFrameProps extends QueueName {
  readonly api: string;
  readonly command: string;
  /** More keys of the queue that the tab needs. */
  readonly fields?: readonly string[];
  readonly query?: Query;
  /** Must not call hooks. */
  children(queue: QueueDetails): ComponentChildren;
}

export function QueueFrame({ vhost, name, api, command, fields = [], query, children }: QueueFrameProps) {
  const columns = [FIELDS, ...fields].join();
  const queue = useApi<QueueDetails>(withQuery(path`queues/${vhost}/${name}`, { ...query, columns }));
  const address = href`queues/${vhost}/${name}`;
  const note = queue.data && (
    <>
      <span>
        in virtual host <Name text={vhost} />
      </span>
      {[queue.data.type, ...flagsOf(queue.data)].map((word) => (
        <Badge key={word}>{word}</Badge>
      ))}
    </>
  );
  const actions = queue.data && (
    <>
      <DialogButton text="Publish" title="Publish a message" isWide refusal={refusalOf('write', vhost, 'exchange', '')}>
        <PublishForm vhost={vhost} queue={name} />
      </DialogButton>
      {retriesOf(queue.data) > 0 && <RetryButton vhost={vhost} name={name} />}
      {queue.data.type !== 'stream' && <PauseButton queue={queue.data} />}
      <RemovalButtons queues={[queue.data]} onDeleted={() => navigate('#/queues')} />
    </>
  );
  return (
    <Page
      title={<Name text={name} />}
      parent={['Queues', '#/queues']}
      note={note}
      actions={actions}
      api={api}
      command={command}
    >
      {queue.data && (
        <Tabs
          label="Queue"
          links={[
            ['Details', address],
            ['Messages', `${address}/messages`],
          ]}
        />
      )}
      <Loaded from={queue} what="queue">
        {children}
      </Loaded>
    </Page>
  );
}
