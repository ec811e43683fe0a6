/**
 * Small values that links keep in the metadata, so that they survive a restart and a move to another node. Each one is a
 * parameter of its vhost that no list shows. It is deleted with that vhost, and is a part of its backup.
 */
import { rowKey } from '../../cluster/metadata/definitions.ts';
import { type MetadataClient, MetadataUnavailable } from '../../cluster/metadata-client.ts';
import { KEPT_NAME, LINK_STATE } from '../admin/parameters/stored-parameters.ts';
import type { TaskName } from '../plugin-api/index.ts';

export class LinkState<Value> {
  private readonly metadata: MetadataClient;
  private readonly key: { readonly component: string; readonly vhost: string; readonly name: string };

  constructor(metadata: MetadataClient, vhost: string, name: string) {
    this.metadata = metadata;
    this.key = { component: LINK_STATE, vhost, name };
  }

  /** Returns the value of one task. It is deleted with that task. */
  static ofTask<Value>(metadata: MetadataClient, { kind, vhost, name }: TaskName): LinkState<Value> {
    return new LinkState(metadata, vhost, `${kind}:${name}`);
  }

  /** Returns the value behind `Definitions.keptClusterName`. It is deleted with the task. */
  static keptNameOf(metadata: MetadataClient, { kind, vhost, name }: TaskName): LinkState<string> {
    return new LinkState(metadata, vhost, `${KEPT_NAME}${kind}:${name}`);
  }

  get value(): Value | null {
    const { component, vhost, name } = this.key;
    return (this.metadata.view.get('parameters', rowKey(component, vhost, name))?.value ?? null) as Value | null;
  }

  /** @throws MetadataUnavailable */
  async store(value: Value): Promise<void> {
    await this.metadata.propose({ type: 'put-parameter', parameter: { ...this.key, value, user: '' } });
  }

  /** Does not wait, and leaves the value if the cluster has no majority. */
  delete(): void {
    this.metadata.propose({ type: 'delete-parameter', ...this.key }).catch(ignoreUnavailable);
  }
}

export function ignoreUnavailable(fault: unknown): void {
  if (!(fault instanceof MetadataUnavailable)) throw fault;
}
