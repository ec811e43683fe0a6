/** One message in full: its body as JSON, text, hex or Base64, its properties, and its history as a dead letter. */

import { useSignal } from '@preact/signals';
import { useEffect, useMemo, useState } from 'preact/hooks';
import { saveFile } from '../../api/save-file.ts';
import {
  base64Of,
  bytesOf,
  decodeUtf8,
  gunzip,
  hexDump,
  indentedJson,
  isGzip,
  type Unpacked,
} from '../../body-formats.ts';
import { ActionButton, Choice, CopyButton } from '../../components/buttons.tsx';
import { type Fact, Facts, Name, Pairs } from '../../components/text.tsx';
import { formatBytes, formatTime, plural } from '../../format.ts';
import { NameLink } from '../exchanges/names.tsx';
import { type Death, deathsOf, reasonText } from './deaths.ts';
import type { Message } from './types.ts';
import './messages.css';

/** Longer bodies are shown in part, and can be downloaded. */
export const SHOWN_BYTES_MAX = 64 * 1024;

const UNPACKED = 'Unpacked';

interface Format {
  readonly name: string;
  render(): string;
}

interface MessageViewProps {
  readonly vhost: string;
  readonly message: Message;
  /** The name of a download, without extension. */
  readonly fileName: string;
  readonly facts?: readonly Fact[];
  /** Reads the body if the message has only a part of it. */
  readBody?(): Promise<Blob>;
}

export function MessageView(props: MessageViewProps) {
  const { vhost, message, facts = [] } = props;
  const { headers: plain, ...properties } = message.properties;
  const headers = { ...plain, ...message.binary_headers, ...message.json_headers };
  const inJson = [...(message.integer_headers ?? []), ...Object.keys(message.json_headers ?? {})];
  const { 'x-death': _history, ...otherHeaders } = headers;
  const deaths = deathsOf(message);
  const pairs = (values: object, names: readonly string[] = []) =>
    Object.keys(values).length > 0 && <Pairs of={values} inJson={names} />;
  return (
    <div class="message">
      <Body {...props} />
      <Facts
        items={[
          ['Exchange', <NameLink vhost={vhost} kind="exchange" name={message.exchange} />],
          ['Routing key', message.routing_key && <bdi>{message.routing_key}</bdi>],
          ['Redelivered', message.redelivered ? 'Yes' : 'No'],
          ...facts,
          ['Dead-lettered', deaths.length > 0 && <History vhost={vhost} deaths={deaths} />],
          ['Properties', pairs(properties)],
          ['Headers', pairs(deaths.length > 0 ? otherHeaders : headers, inJson)],
        ]}
      />
    </div>
  );
}

function Body({ message, fileName, readBody }: MessageViewProps) {
  const bytes = useMemo(() => bytesOf(message), [message]);
  const shown = bytes.subarray(0, SHOWN_BYTES_MAX);
  const unpacked = useUnpacked(bytes);
  const formats = useMemo(
    () => [...(unpacked ? [unpackedFormat(unpacked)] : []), ...formatsOf(shown, message.payload_encoding === 'string')],
    [message, unpacked],
  );
  const chosen = useSignal('');
  if (message.payload_bytes === 0) return <p class="dim">The body is empty.</p>;

  const { name, render } = formats.find((format) => format.name === chosen.value) ?? formats[0]!;
  const text = render();
  const isPartial = shown.length < message.payload_bytes;
  const download = async (): Promise<void> => {
    const body = isPartial && readBody ? await readBody() : new Blob([bytes]);
    saveFile(body, `${fileName}.${message.payload_encoding === 'string' ? 'txt' : 'bin'}`);
  };
  return (
    <div>
      <div class="bar">
        <Choice
          label="Format"
          options={formats.map((format) => [format.name, format.name])}
          value={name}
          onChange={(next) => (chosen.value = next)}
        />
        <span class="dim end">
          {unpacked &&
            name === UNPACKED &&
            `${unpacked.isComplete ? '' : 'First '}${formatBytes(unpacked.bytes.length)} from gzip. `}
          {isPartial && `First ${formatBytes(shown.length)} of `}
          {formatBytes(message.payload_bytes)}
        </span>
        {(name === UNPACKED ? unpacked?.isComplete : !isPartial) && <CopyButton text={text}>Copy text</CopyButton>}
        <ActionButton kind="quiet" run={download}>
          Download
        </ActionButton>
      </div>
      {/* biome-ignore lint/a11y/noNoninteractiveTabindex: the keyboard must be able to scroll a long body */}
      <pre tabIndex={0} class={name === 'Hex' ? 'hex' : ''}>
        {text}
      </pre>
    </div>
  );
}

/** Returns null while the bytes are unpacked, and if they are not gzip. */
function useUnpacked(bytes: Uint8Array<ArrayBuffer>): Unpacked | null {
  const [last, setLast] = useState<(Unpacked & { readonly of: Uint8Array }) | null>(null);
  useEffect(() => {
    if (isGzip(bytes)) void gunzip(bytes, SHOWN_BYTES_MAX).then((unpacked) => setLast({ ...unpacked, of: bytes }));
  }, [bytes]);
  return last?.of === bytes && last.bytes.length > 0 ? last : null;
}

function unpackedFormat({ bytes }: Unpacked): Format {
  return { ...formatsOf(bytes, decodeUtf8(bytes) !== null)[0]!, name: UNPACKED };
}

/** Returns the formats that suit the bytes, the most readable first. */
function formatsOf(bytes: Uint8Array, isText: boolean): readonly Format[] {
  const formats = [
    { name: 'Hex', render: () => hexDump(bytes) },
    { name: 'Base64', render: () => base64Of(bytes) },
  ];
  if (!isText) return formats;
  // As a stream, because the last character of a partial body may be incomplete.
  const text = new TextDecoder().decode(bytes, { stream: true });
  const json = indentedJson(text);
  formats.unshift({ name: 'Text', render: () => text });
  if (json !== null) formats.unshift({ name: 'JSON', render: () => json });
  return formats;
}

function History({ vhost, deaths }: { readonly vhost: string; readonly deaths: readonly Death[] }) {
  return (
    <ol class="deaths">
      {deaths.map(({ queue, reason, count, time, ...others }, index) => (
        <li key={index}>
          <Name text={reasonText(reason)} /> in <NameLink vhost={vhost} kind="queue" name={queue} />
          {count > 1 && `, ${plural(count, 'time')}, first`} at {formatTime(time * 1000)}
          <Pairs of={others} />
        </li>
      ))}
    </ol>
  );
}
