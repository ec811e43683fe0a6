/** Receives mail into exchanges, and sends the messages of queues as mail. Each direction is loaded on first use. */
import type { Host, Plugin } from '../../plugin-api/index.ts';
import { classic } from './classic.ts';
import { exchangesOf, fields, headerNamesOf, outboxesOf } from './settings.ts';
import type { SmtpService } from './smtp-service.ts';

export const email = {
  name: 'rabbitmq_email',
  api: 1,
  description: 'Receives and sends e-mail',
  settings: fields,
  classic,
  start(host) {
    listen(host);
    for (const outbox of outboxesOf(host.settings)) {
      host.task({
        kind: 'email',
        vhost: outbox.vhost,
        name: outbox.name,
        source: { vhost: outbox.vhost, queue: outbox.name },
        run: async (task) => new (await import('./sender.ts')).Sender(task, outbox, host.settings).start(),
      });
    }
  },
} satisfies Plugin<typeof fields>;

function listen(host: Host<typeof fields>): void {
  const { settings } = host;
  const inbox = { settings, exchanges: exchangesOf(settings), headerNames: headerNamesOf(settings) };
  let service: SmtpService | null = null;
  host.listener({
    protocol: 'smtp',
    defaultPort: 2525,
    hasStartTls: settings.server_starttls,
    async serve(socket, client) {
      const { SmtpService } = await import('./smtp-service.ts');
      service ??= new SmtpService(inbox, host.log);
      if (!client.signal.aborted) service.serve(socket, client);
    },
  });
  host.metrics('smtp_metrics', () => [
    {
      name: 'smtp_replies_total',
      type: 'counter',
      help: 'Replies to logins, senders, recipients and mails',
      samples: [...(service?.replies.values() ?? [])],
    },
  ]);
}
