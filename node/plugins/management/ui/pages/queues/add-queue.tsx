/** The form that declares a queue, and then opens its page. */

import { useSignal } from '@preact/signals';
import { href, navigate } from '../../address.ts';
import { api, path } from '../../api/client.ts';
import { useApi } from '../../api/use-api.ts';
import { ArgumentsField, type Preset, useArguments } from '../../components/arguments.tsx';
import { CheckField, Form, SelectField, TextField, VhostField } from '../../components/form.tsx';
import { refusalOf } from '../../findings/permissions.ts';
import { WORK_KEYS } from '../admin/policy-keys.ts';
import { useRunningNodes } from './replicas.tsx';
import type { Queue } from './types.ts';

const COMMON_PRESETS: readonly Preset[] = [
  { name: 'x-message-ttl', type: 'number', label: 'Message TTL', hint: 'milliseconds' },
  { name: 'x-expires', type: 'number', label: 'Auto expire', hint: 'milliseconds without use' },
  { name: 'x-max-length', type: 'number', label: 'Max length', hint: 'messages' },
  { name: 'x-max-length-bytes', type: 'number', label: 'Max length bytes', hint: 'bytes' },
  { name: 'x-overflow', type: 'string', label: 'Overflow behaviour', hint: 'drop-head or reject-publish' },
  { name: 'x-dead-letter-exchange', type: 'string', label: 'Dead letter exchange', hint: 'name of an exchange' },
  { name: 'x-dead-letter-routing-key', type: 'string', label: 'Dead letter routing key' },
  { name: 'x-single-active-consumer', type: 'boolean', label: 'Single active consumer' },
  { name: 'x-consumer-timeout', type: 'number', label: 'Consumer timeout', hint: 'milliseconds' },
  ...WORK_KEYS.map((key) => ({ ...key, name: `x-${key.name}` })),
];

const LEADER_LOCATOR: Preset = {
  name: 'x-queue-leader-locator',
  type: 'string',
  label: 'Leader locator',
  hint: 'client-local or balanced',
};

const PRESETS: Readonly<Record<Queue['type'], readonly Preset[]>> = {
  classic: [
    ...COMMON_PRESETS,
    { name: 'x-max-priority', type: 'number', label: 'Maximum priority', hint: '1 to 255' },
    { name: 'x-queue-master-locator', type: 'string', label: 'Leader locator', hint: 'client-local or min-masters' },
  ],
  quorum: [
    ...COMMON_PRESETS,
    { name: 'x-quorum-initial-group-size', type: 'number', label: 'Initial cluster size', hint: 'replicas' },
    {
      name: 'x-dead-letter-strategy',
      type: 'string',
      label: 'Dead letter strategy',
      hint: 'at-most-once or at-least-once',
    },
    LEADER_LOCATOR,
  ],
  stream: [
    { name: 'x-max-age', type: 'string', label: 'Max age', hint: 'such as 7D or 12h' },
    { name: 'x-max-length-bytes', type: 'number', label: 'Max length bytes', hint: 'bytes' },
    { name: 'x-stream-max-segment-size-bytes', type: 'number', label: 'Max segment size', hint: 'bytes' },
    { name: 'x-stream-filter-size-bytes', type: 'number', label: 'Filter size', hint: '16 to 255 bytes' },
    { name: 'x-initial-cluster-size', type: 'number', label: 'Initial cluster size', hint: 'replicas' },
    LEADER_LOCATOR,
  ],
};

export function AddQueue() {
  const vhost = useSignal('');
  const name = useSignal('');
  const type = useSignal<Queue['type'] | ''>('');
  const node = useSignal('');
  const isDurable = useSignal(true);
  const isAutoDelete = useSignal(false);
  const table = useArguments();
  const nodes = useRunningNodes();
  const defaultType = useDefaultType(vhost.value);
  const effectiveType = type.value || defaultType;
  const isClassic = effectiveType === 'classic';
  const declare = async (): Promise<void> => {
    await api.put(path`queues/${vhost.value}/${name.value}`, {
      durable: !isClassic || isDurable.value,
      auto_delete: isClassic && isAutoDelete.value,
      arguments: { ...table.read(), ...(type.value && { 'x-queue-type': type.value }) },
      node: node.value,
    });
    navigate(href`queues/${vhost.value}/${name.value}`);
  };
  return (
    <Form
      submit="Add queue"
      refusal={name.value && refusalOf('configure', vhost.value, 'queue', name.value)}
      onSubmit={declare}
      done="Queue added"
    >
      <TextField label="Name" value={name} isRequired />
      <div class="fields">
        <VhostField value={vhost} />
        <SelectField
          label="Type"
          value={type}
          options={[
            ['', `Default (${defaultType})`],
            ['classic', 'Classic'],
            ['quorum', 'Quorum'],
            ['stream', 'Stream'],
          ]}
        />
        {nodes.length > 1 && <SelectField label="Node" value={node} options={[['', 'Automatic'], ...nodes]} />}
      </div>
      {isClassic && (
        <div class="fields">
          <CheckField label="Durable" value={isDurable} hint="Survives a restart." />
          <CheckField label="Auto-delete" value={isAutoDelete} hint="Deleted after its last consumer." />
        </div>
      )}
      <ArgumentsField label="Arguments" value={table} presets={PRESETS[effectiveType]} />
    </Form>
  );
}

function useDefaultType(vhost: string): Queue['type'] {
  const call = 'vhosts?columns=name,default_queue_type';
  const { data } = useApi<readonly { name: string; default_queue_type?: string }[]>(call, { isPolled: false });
  const node = useApi<{ default_queue_type?: Queue['type'] }>('overview?columns=default_queue_type', {
    isPolled: false,
  });
  const own = data?.find(({ name }) => name === vhost)?.default_queue_type;
  return own === 'quorum' || own === 'classic' || own === 'stream' ? own : (node.data?.default_queue_type ?? 'classic');
}
