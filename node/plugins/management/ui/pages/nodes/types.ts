/** Members of the cluster in the API. A member that does not answer has none of the optional keys. */

export interface ClusterNode {
  readonly name: string;
  readonly type: 'disc' | 'ram';
  readonly running: boolean;
  readonly being_drained: boolean;
  readonly uptime?: number;
  readonly mem_used?: number;
  readonly mem_limit?: number;
  readonly mem_alarm?: boolean;
  readonly disk_free?: number;
  readonly disk_free_limit?: number;
  readonly disk_free_alarm?: boolean;
  readonly fd_used?: number;
  readonly fd_total?: number;
  readonly sockets_used?: number;
  readonly sockets_total?: number;
  readonly run_queue?: number;
  readonly processors?: number;
  readonly os_pid?: string;
  readonly rates_mode?: string;
  readonly node_tags?: Readonly<Record<string, string>>;
  readonly db_dir?: string;
  readonly config_files?: readonly string[];
  readonly enabled_plugins?: readonly string[];
  readonly applications?: readonly { readonly version: string }[];
  readonly exchange_types?: readonly { readonly name: string }[];
  readonly auth_mechanisms?: readonly { readonly name: string }[];
}

/** An item of `GET /api/replication`. */
export interface Replication {
  readonly node: string;
  readonly leaders: number;
  readonly followers: number;
  readonly out_of_sync: number;
  /** The first of these queues. */
  readonly out_of_sync_queues: readonly { readonly vhost: string; readonly name: string }[];
  readonly entries_behind: number | null;
}

export interface Listener {
  readonly node: string;
  readonly protocol: string;
  readonly ip_address: string;
  readonly port: number;
}
