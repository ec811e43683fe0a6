/** What the plugin shares with `operators/`. Importing this file does not load that folder. */

/** The subject of the questions that `LocalClients` answers. */
export const CLIENTS_SUBJECT = 'mqtt-clients';

/** The label of each version of the protocol in metrics. */
export const PROTOCOL_LABELS = { 3: 'mqtt310', 4: 'mqtt311', 5: 'mqtt50' } as const;
