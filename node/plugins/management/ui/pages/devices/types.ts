/** The responses of the routes for MQTT sessions. */

export interface Session {
  readonly vhost: string;
  readonly client_id: string;
  readonly user: string | null;
  readonly state: 'connected' | 'offline' | 'unknown';
  readonly node: string | null;
  /** Null if the client is offline, or the user may not see its connection. */
  readonly connection: string | null;
  readonly connected_at: number | null;
  readonly offline_since: number | null;
  readonly expires_at: number | null;
  readonly subscriptions: number;
  readonly messages: number | null;
}

export interface Loss {
  readonly sessions: number;
  readonly connected: number;
  readonly messages: number;
  readonly uncounted: number;
}
