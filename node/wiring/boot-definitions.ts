/**
 * Imports the configured definitions at each start. They are read before the metadata log starts, because a new node
 * creates no default user if the definitions contain users.
 *
 * If the import fails, a new node refuses to start. A node with data raises a warning and continues with its existing
 * data.
 */

import { existsSync } from 'node:fs';
import { rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { MetadataClient } from '../../cluster/metadata-client.ts';
import type { QueuePlacement } from '../../cluster/replicas/placement/queue-placement.ts';
import { errorText } from '../../proto/base/text/error-text.ts';
import { VhostDefaults } from '../admin/defaults/vhost-defaults.ts';
import { DefinitionOperations } from '../admin/definitions/definition-operations.ts';
import { type DefinitionsFile, usersIn } from '../admin/definitions/reader.ts';
import { type DefinitionsSource, sourceOf } from '../admin/definitions/sources.ts';
import type { Warnings } from '../alarms/warnings.ts';
import { StartError } from '../base/start-error.ts';
import type { ExchangeTypes } from '../broker/exchange/registry.ts';
import type { Basics } from '../config/basics.ts';
import type { NodeStores } from '../stores/stores.ts';

/**
 * A file in the data directory that exists until the first import has succeeded. A refused start leaves metadata
 * behind. Without this file, a supervisor's next attempt would find data and start without the definitions.
 */
const PENDING_FILE = 'definitions-pending';

export class BootDefinitions {
  /** Names of the users in the definitions. Set by `read`. */
  users: readonly string[] = [];
  private files: readonly DefinitionsFile[] = [];
  private readonly options: Basics;
  private readonly nodeId: string;
  private readonly warnings: Warnings;
  private readonly source: DefinitionsSource | null;
  private readonly pendingFile: string | null;
  private readonly isNewNode: boolean;

  constructor(options: Basics, { nodeId, dataDir, incarnation, cluster }: NodeStores, warnings: Warnings) {
    this.options = options;
    this.nodeId = nodeId;
    this.warnings = warnings;
    this.source = sourceOf(options.config.values);
    this.pendingFile = dataDir === null ? null : join(dataDir, PENDING_FILE);
    // A ram node does not count its starts, but knows its cluster.
    const isFirstStart = incarnation === 1 && cluster.clusterId === null;
    this.isNewNode = isFirstStart || (this.pendingFile !== null && existsSync(this.pendingFile));
  }

  /** @throws StartError */
  async read(): Promise<void> {
    if (this.source === null) return;
    try {
      if (this.isNewNode && this.pendingFile !== null) await writeFile(this.pendingFile, '');
      const files = await this.source.read();
      this.users = usersIn(files);
      this.files = files;
    } catch (error) {
      this.fail(this.source, error);
    }
  }

  /** Imports all files atomically. @throws StartError */
  async import(
    metadata: MetadataClient,
    exchangeTypes: ExchangeTypes,
    placement: QueuePlacement | null,
  ): Promise<void> {
    const { source, files } = this;
    this.files = [];
    if (source !== null && files.length > 0) {
      const { values } = this.options.config;
      const hashingAlgorithm = values.passwordHashing;
      const defaults = new VhostDefaults(values);
      const parts = { metadata, exchangeTypes, nodeId: this.nodeId, placement, hashingAlgorithm, defaults };
      const operations = new DefinitionOperations(parts);
      try {
        const skipped = await operations.import(files, {
          skipsUnsupported: values.skipsUnsupportedDefinitions,
          skipsUnchanged: values.skipsUnchangedDefinitions,
          hashAlgorithm: values.definitionsHashAlgorithm === 'sha' ? 'sha1' : values.definitionsHashAlgorithm,
          onRenamed: (sentence) => this.options.log.warn(`definitions from ${source.name}: ${sentence}`),
        });
        this.report(source, skipped);
      } catch (error) {
        this.fail(source, error);
      }
    }
    if (this.isNewNode && this.pendingFile !== null) await rm(this.pendingFile, { force: true });
  }

  private report({ name }: DefinitionsSource, skipped: readonly string[] | null): void {
    const { log } = this.options;
    for (const item of skipped ?? []) log.warn(`definitions from ${name}: left out: ${item}`);
    log.info(`definitions from ${name} ${skipped === null ? 'are unchanged since the last import' : 'were imported'}`);
  }

  /** @param error a refusal of the definitions, or a fault of the disk, the server or the cluster */
  private fail({ name }: DefinitionsSource, error: unknown): void {
    const text = `definitions from ${name}: ${errorText(error)}`;
    if (this.isNewNode) throw new StartError(text, error);
    this.options.log.error(text);
    this.warnings.raise(
      'boot-definitions',
      `the node started without the definitions from ${name}; its log has the errors`,
    );
  }
}
