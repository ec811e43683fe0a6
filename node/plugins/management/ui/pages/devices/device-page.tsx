/** One MQTT client. The page also exists for a client without a session, because it then says why there is none. */
import { href } from '../../address.ts';
import { path, withQuery } from '../../api/client.ts';
import { useApi } from '../../api/use-api.ts';
import type { ListPage } from '../../components/list-controls.tsx';
import { Page } from '../../components/page.tsx';
import { Name } from '../../components/text.tsx';
import { Explain } from '../../findings/explain.tsx';
import { sh } from '../../format.ts';
import { DeleteSessions } from './delete-sessions.tsx';
import type { Session } from './types.ts';

export function DevicePage({ vhost, name }: { readonly vhost: string; readonly name: string }) {
  const criteria = { client_id: name };
  const session = useApi<ListPage<Session>>(withQuery(path`mqtt/sessions/${vhost}`, criteria)).data?.items[0];
  const call = path`explain/client/${vhost}/${name}`;
  return (
    <Page
      title={<Name text={name} />}
      parent={['Devices', '#/devices']}
      note={<Name text={vhost} />}
      actions={
        session?.client_id === name && (
          <>
            {session.connection !== null && <a href={href`connections/${session.connection}`}>Connection</a>}
            <DeleteSessions text="Delete session" vhost={vhost} criteria={criteria} />
          </>
        )
      }
      api={call}
      command={sh`explain client -p ${vhost} ${name}`}
    >
      <Explain path={call} showsNotes />
    </Page>
  );
}
