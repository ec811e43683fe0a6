/** One client on the example page: its connection, the messages that it has received, and a form to publish. */

import { useRef, useState } from 'preact/hooks';
import type { Login, Protocol } from '../../../../network/websocket/example-types.ts';

const MESSAGES_MAX = 100;
const LETTERS_MAX = 2000;

type Connection =
  | { readonly state: 'Not connected'; readonly problem: string | null }
  | { readonly state: 'Connecting' }
  | { readonly state: 'Subscribed'; publish(text: string): void };

interface Received {
  readonly id: number;
  readonly time: string;
  readonly topic: string;
  readonly text: string;
}

interface ClientPanelProps {
  readonly protocol: Protocol;
  readonly url: string;
  readonly login: Login;
}

export function ClientPanel({ protocol, url, login }: ClientPanelProps) {
  const [address, setAddress] = useState(url);
  const [topic, setTopic] = useState(protocol.topic);
  const [text, setText] = useState(`Hello from ${protocol.name}`);
  const { connection, messages, connect, disconnect } = useClient(protocol);
  const isIdle = connection.state === 'Not connected';
  const onConnect = (event: Event): void => {
    event.preventDefault();
    if (isIdle) connect(address, login, topic);
    else disconnect(null);
  };
  const onPublish = (event: Event): void => {
    event.preventDefault();
    if (connection.state === 'Subscribed') connection.publish(text);
  };
  return (
    <section class="panel" aria-label={protocol.name}>
      <header>
        <h2>{protocol.name}</h2>
        <span role="status" class={connection.state === 'Subscribed' ? 'state on' : 'state'}>
          {connection.state}
        </span>
      </header>
      <form onSubmit={onConnect}>
        <Field label="Address" value={address} onChange={setAddress} isDisabled={!isIdle} />
        <Field label={protocol.topicLabel} value={topic} onChange={setTopic} isDisabled={!isIdle} />
        <button type="submit" class={isIdle ? 'primary' : ''}>
          {isIdle ? 'Connect' : 'Disconnect'}
        </button>
      </form>
      {isIdle && connection.problem !== null && (
        <p role="alert" class="problem">
          {connection.problem}
        </p>
      )}
      <form onSubmit={onPublish}>
        <Field label="Message" value={text} onChange={setText} />
        <button type="submit" class="primary" disabled={connection.state !== 'Subscribed'}>
          Publish
        </button>
      </form>
      <Messages messages={messages} />
    </section>
  );
}

interface FieldProps {
  readonly label: string;
  readonly value: string;
  onChange(value: string): void;
  readonly isDisabled?: boolean;
  readonly isSecret?: boolean;
}

export function Field({ label, value, onChange, isDisabled = false, isSecret = false }: FieldProps) {
  const type = isSecret ? ({ type: 'password' } as const) : ({ type: 'text' } as const);
  return (
    <label>
      {label}
      <input
        {...type}
        value={value}
        disabled={isDisabled}
        spellcheck={false}
        onInput={(event) => onChange(event.currentTarget.value)}
      />
    </label>
  );
}

function Messages({ messages }: { readonly messages: readonly Received[] }) {
  return (
    <div role="log" aria-label="Received messages" class="messages">
      {messages.length === 0 && <p class="note">Received messages appear here, the newest first.</p>}
      {messages.map(({ id, time, topic, text }) => (
        <div key={id}>
          <p class="note">
            {time} · {topic}
          </p>
          <p>{text}</p>
        </div>
      ))}
    </div>
  );
}

function useClient(protocol: Protocol) {
  const [connection, setConnection] = useState<Connection>({ state: 'Not connected', problem: null });
  const [messages, setMessages] = useState<readonly Received[]>([]);
  const current = useRef<WebSocket | null>(null);
  const disconnect = (problem: string | null): void => {
    if (current.current !== null) Object.assign(current.current, { onclose: null, onerror: null }).close();
    current.current = null;
    setConnection({ state: 'Not connected', problem });
  };
  const onMessage = (topic: string, whole: string): void => {
    const text = whole.length > LETTERS_MAX ? `${whole.slice(0, LETTERS_MAX)}…` : whole;
    const time = new Date().toLocaleTimeString();
    setMessages((older) => [{ id: (older[0]?.id ?? 0) + 1, time, topic, text }, ...older.slice(0, MESSAGES_MAX - 1)]);
  };
  const connect = (address: string, login: Login, topic: string): void => {
    const failure = `Could not connect to ${address}. Expected a WebSocket port of ${location.hostname}. If a container or proxy maps the port, enter the mapped one.`;
    try {
      current.current = new WebSocket(address, protocol.subProtocol);
    } catch {
      disconnect(failure); // the address is invalid
      return;
    }
    const socket = current.current;
    socket.binaryType = 'arraybuffer';
    socket.onerror = () => disconnect(failure);
    socket.onopen = () => {
      socket.onerror = null;
      socket.onclose = () => disconnect('The connection was closed. The log of the broker has the reason.');
      const publish = protocol.start(socket, login, topic, {
        onSubscribed: () => setConnection({ state: 'Subscribed', publish }),
        onMessage,
        onRefused: disconnect,
      });
    };
    setConnection({ state: 'Connecting' });
  };
  return { connection, messages, connect, disconnect };
}
