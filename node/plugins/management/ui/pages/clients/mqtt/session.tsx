/** The session and the subscriptions of an MQTT connection. */
import { href } from '../../../address.ts';
import { Section } from '../../../components/page.tsx';
import { type Column, Table } from '../../../components/table.tsx';
import { type Fact, Facts, Name } from '../../../components/text.tsx';
import { formatCount } from '../../../format.ts';
import type { Connection, Subscription } from '../types.ts';

const COLUMNS: readonly Column<Subscription>[] = [
  { title: 'Topic filter', isWrapped: true, cell: (row) => <Name text={row.topic_filter} /> },
  { title: 'QoS', isNumber: true, cell: (row) => row.qos },
];

interface MqttDetails {
  readonly client_id: string;
  readonly clean_sess: boolean;
  readonly will_msg: boolean;
  readonly exchange: string;
  readonly prefetch: number;
  readonly messages_unacknowledged: number;
  readonly messages_unconfirmed: number;
  readonly subscription_count: number;
}

const isMqtt = (details: object): details is MqttDetails => 'client_id' in details;

/** Shows nothing for a connection of another protocol. */
export function MqttSession({
  of: { vhost, protocol_details: details, subscriptions = [] },
}: {
  readonly of: Connection;
}) {
  if (details === undefined || !isMqtt(details)) return null;
  const facts: readonly Fact[] = [
    ['Client ID', <Name text={details.client_id} href={href`devices/${vhost}/${details.client_id}`} />],
    ['Clean start', details.clean_sess ? 'yes' : 'no'],
    ['Will', details.will_msg ? 'yes' : 'no'],
    ['Exchange', <Name text={details.exchange} />],
    ['Unacknowledged', `${formatCount(details.messages_unacknowledged)} of ${formatCount(details.prefetch)}`],
    ['Unconfirmed', formatCount(details.messages_unconfirmed)],
  ];
  const omitted = details.subscription_count - subscriptions.length;
  return (
    <div class="two">
      <Section title="Session">
        <Facts items={facts} />
      </Section>
      <Section title="Subscriptions">
        <Table
          label="Subscriptions"
          columns={COLUMNS}
          rows={subscriptions}
          keyOf={(row) => row.topic_filter}
          empty={<p class="dim">The client has no subscriptions.</p>}
        />
        {omitted > 0 && <p class="dim">{formatCount(omitted)} more are listed as bindings of its queues.</p>}
      </Section>
    </div>
  );
}
