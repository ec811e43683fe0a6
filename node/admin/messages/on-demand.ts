/** Loads the operations on messages at their first use, so that an idle node does not keep their code in memory. */
import type { Report } from '../peers/peer-questions.ts';
import type { MessageParts, MessageService } from './message-service.ts';

export class OnDemandMessages {
  private readonly parts: MessageParts;
  private service: Promise<MessageService> | null = null;

  constructor(parts: MessageParts) {
    this.parts = parts;
  }

  load(): Promise<MessageService> {
    this.service ??= import('./message-service.ts').then((loaded) => new loaded.MessageService(this.parts));
    return this.service;
  }

  /** Answers a question of another node with JSON. */
  async answer(question: Report): Promise<string | null> {
    try {
      return JSON.stringify(await (await this.load()).answer(question));
    } catch (error) {
      // A malformed question or a bug must not end the process.
      this.parts.log.warn('could not answer a question about messages', { error: String(error) });
      return null;
    }
  }

  async stop(): Promise<void> {
    await (await this.service)?.stop();
  }
}
