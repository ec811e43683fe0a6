/**
 * Executes `attach`: checks the request, opens the terminus, and creates the kind of link that its address needs. A
 * refused link is answered by `attach` without the terminus, followed by `detach` with the reason.
 *
 * Source: AMQP 1.0, 2.6.3.
 */
import { codeOf, composite, fieldsOf } from '../../../../proto/amqp10/composites.ts';
import { Amqp10Error } from '../../../../proto/amqp10/errors.ts';
import { Descriptor, lookUp, pairsOf, typed, type Value } from '../../../../proto/amqp10/values.ts';
import { Refusal } from '../../../broker/base/refusal.ts';
import { openSource, openTarget, type TerminusRequest } from '../nodes/termini.ts';
import type { Amqp10Session } from '../session/session.ts';
import { ConsumingLink } from './consuming-link.ts';
import { IncomingLink } from './incoming-link.ts';
import { type Attach, type Link, sendModeOf } from './link.ts';
import { ReplyLink } from './local-links.ts';
import { RequestLink, ResponseLink } from './management-links.ts';
import { PublishingLink } from './publishing-link.ts';

const MANAGEMENT = '/management';
/** A name is kept, listed, and sent to the leader of the queue. */
const NAME_LENGTH_MAX = 1024;

interface Opened {
  readonly link: Link;
  /** The broker's end of the link. */
  readonly terminus: Value;
}

export async function attachLink(session: Amqp10Session, attach: Attach): Promise<void> {
  const { name, handle, isReceiver, sndSettleMode, rcvSettleMode, source, target } = attach;
  const side = isReceiver ? 'source' : 'target';
  const initialDeliveryCount = isReceiver ? 0 : null;
  const answer = {
    name,
    handle,
    isReceiver: !isReceiver,
    sndSettleMode,
    rcvSettleMode,
    source,
    target,
    initialDeliveryCount,
  };
  let opened: Opened | null = null;
  try {
    checkRequest(attach);
    session.client.broker.checkRoom('link');
    opened = await (isReceiver ? openOutgoing : openIncoming)(session, attach);
    const { link, terminus } = opened;
    if (link instanceof ConsumingLink && !link.isEnded) await link.subscription.subscribe();
    if (link.isEnded) throw new Amqp10Error('link:detach-forced', 'its queue or session has ended');
    link.address = fieldsOf(side, terminus).address;
    session.handles.set(handle, link);
    const maxMessageSize = link instanceof IncomingLink ? BigInt(link.messageBytesMax) : null;
    const properties = link.address === MANAGEMENT ? pairsOf('symbol', { paired: typed('boolean', true) }) : null;
    session.send(composite('attach', { ...answer, [side]: terminus, maxMessageSize, properties }));
    if (link instanceof IncomingLink) link.renewCredit();
  } catch (cause) {
    const error = session.connection.report(`link '${name}' refused`, cause); // rethrows a bug
    opened?.link.release();
    session.send(composite('attach', { ...answer, [side]: null }));
    session.send(composite('detach', { handle, closed: true, error }));
  }
}

function checkRequest({ name, isReceiver, source, target, unsettled, incompleteUnsettled, ...modes }: Attach): void {
  if (codeOf(target) === Descriptor.coordinator)
    throw new Amqp10Error('not-implemented', 'transactions are not supported');
  if (unsettled?.length || incompleteUnsettled)
    throw new Amqp10Error('not-implemented', 'link recovery is not supported');
  // A receiver without a source asks for a link that it has left earlier.
  if (isReceiver && source === null) throw new Amqp10Error('not-found', 'attach without a source: links are not kept');
  if (name.length > NAME_LENGTH_MAX) {
    throw new Amqp10Error(
      'invalid-field',
      `link name of ${name.length} characters, expected at most ${NAME_LENGTH_MAX}`,
    );
  }
  if ((modes.sndSettleMode ?? 0) > 2 || (modes.rcvSettleMode ?? 0) > 1) {
    throw new Amqp10Error(
      'invalid-field',
      'unknown settle mode, expected 0 to 2 for the sender and 0 or 1 for the receiver',
    );
  }
}

async function openIncoming(session: Amqp10Session, attach: Attach): Promise<Opened> {
  const wanted = fieldsOf('target', attach.target ?? composite('target', {}));
  if (wanted.address === MANAGEMENT) return { link: new RequestLink(session, paired(attach)), terminus: attach.target };
  const { terminus, ...target } = await openTarget(requestOf(session, attach), wanted);
  return { link: new PublishingLink(session, attach, target), terminus };
}

async function openOutgoing(session: Amqp10Session, attach: Attach): Promise<Opened> {
  const wanted = fieldsOf('source', attach.source);
  if (wanted.address === MANAGEMENT)
    return { link: new ResponseLink(session, paired(attach)), terminus: attach.source };
  const { channelConsumersMax } = session.client.context.node.settings;
  if (session.sending.links.size >= channelConsumersMax) {
    throw new Refusal(
      'not-allowed',
      `reached maximum (${channelConsumersMax}) of consumers (consumer_max_per_channel)`,
    );
  }
  const terms = { priority: priorityOf(attach), timeoutMs: timeoutOf(attach) };
  const source = await openSource(requestOf(session, attach), wanted, sendModeOf(attach) === 'settled');
  const { queue, terminus } = source;
  if (queue !== null) return { link: new ConsumingLink(session, attach, queue, terms, source), terminus: terminus() };
  const link = new ReplyLink(session, attach);
  return { link, terminus: terminus(link.queueName) };
}

function requestOf({ client }: Amqp10Session, { name }: Attach): TerminusRequest {
  const { broker, containerId, context } = client;
  const wallMs = () => context.node.broker.clock.wallMs();
  return { session: broker, containerId, linkName: name, isV1Permitted: context.settings.isV1Permitted, wallMs };
}

function paired(attach: Attach): Attach {
  if (lookUp(attach.properties, 'paired')?.value === true) return attach;
  throw new Amqp10Error('invalid-field', `a link to ${MANAGEMENT} needs the property paired = true`);
}

function timeoutOf({ properties }: Attach): number | null {
  const value = lookUp(properties, 'rabbitmq:consumer-timeout')?.value ?? null;
  const timeoutMs = typeof value === 'bigint' ? Number(value) : value;
  if (timeoutMs === null || (typeof timeoutMs === 'number' && timeoutMs === timeoutMs >>> 0)) return timeoutMs;
  throw new Amqp10Error(
    'invalid-field',
    'the property rabbitmq:consumer-timeout must be an unsigned integer of 32 bits',
  );
}

function priorityOf({ properties }: Attach): number {
  const value = lookUp(properties, 'rabbitmq:priority')?.value ?? 0;
  const priority = typeof value === 'bigint' ? Number(value) : value;
  if (typeof priority === 'number' && priority === (priority | 0)) return priority;
  throw new Amqp10Error('invalid-field', 'the property rabbitmq:priority must be an integer of 32 bits');
}
