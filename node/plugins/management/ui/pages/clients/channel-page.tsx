/** One channel: its settings, the messages that it holds, its rates and its consumers. */
import { path, withQuery } from '../../api/client.ts';
import { useApi } from '../../api/use-api.ts';
import { Charts } from '../../charts/charts.tsx';
import { historyQuery } from '../../charts/range.ts';
import { messageRates } from '../../charts/specs.ts';
import { Page, Section } from '../../components/page.tsx';
import { type Fact, Facts, Name } from '../../components/text.tsx';
import { formatCount } from '../../format.ts';
import { modeOf } from './channels-page.tsx';
import { ClientState, ownerFacts, throttleText, WhileOpen } from './client-parts.tsx';
import { ConsumersTable, formatPrefetch } from './consumers-table.tsx';
import { ConnectionLink, clientTitle } from './links.tsx';
import type { Channel, Connection } from './types.ts';

export function ChannelPage({ name }: { readonly name: string }) {
  const call = path`channels/${name}`;
  const resource = useApi<Channel>(withQuery(call, historyQuery('msg_rates')));
  return (
    <Page
      title={<Name text={clientTitle(name, resource.data?.connection_details.user_provided_name)} />}
      parent={['Channels', '#/channels']}
      note={<ClientState state={resource.data?.state} />}
      api={call}
      command="list_channels name state prefetch_count messages_unacknowledged messages_unconfirmed"
    >
      <WhileOpen from={resource} what="channel">
        {(channel) => (
          <>
            <div class="two">
              <Section title="Details">
                <Details channel={channel} />
              </Section>
              <Section title="Messages">
                <Facts items={messageFacts(channel)} />
              </Section>
            </div>
            <Charts charts={[messageRates(channel.message_stats)]} hasShortHistory />
            <Section title="Consumers">
              <ConsumersTable consumers={channel.consumer_details} of="client" />
            </Section>
          </>
        )}
      </WhileOpen>
    </Page>
  );
}

function Details({ channel }: { readonly channel: Channel }) {
  const { name, user_provided_name: application } = channel.connection_details;
  const connection = useApi<Connection>(path`connections/${name}`).data;
  const link = <ConnectionLink name={name} text={application} />;
  return (
    <Facts
      items={[
        ['Connection', link],
        ['Throttled', connection && throttleText(connection)],
        ...ownerFacts(channel),
        ['Mode', modeOf(channel) || 'no confirms'],
      ]}
    />
  );
}

function messageFacts(channel: Channel): readonly Fact[] {
  return [
    ['Unacknowledged', formatCount(channel.messages_unacknowledged)],
    ['Prefetch', formatPrefetch(channel.prefetch_count)],
    ['Global prefetch', formatPrefetch(channel.global_prefetch_count)],
    ['Unconfirmed', formatCount(channel.messages_unconfirmed)],
    ['Uncommitted messages', channel.transactional && formatCount(channel.messages_uncommitted)],
    ['Uncommitted acks', channel.transactional && formatCount(channel.acks_uncommitted)],
  ];
}
