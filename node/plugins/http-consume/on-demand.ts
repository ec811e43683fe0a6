/** Loads the code for HTTP consumers at its first use, so that an idle node does not keep it in memory. */
import { type ConsumeContext, QUESTION_SUBJECT } from './context.ts';
import type { HttpConsumers } from './service.ts';

export class OnDemandHttpConsumers {
  private readonly context: ConsumeContext;
  private service: Promise<HttpConsumers> | null = null;

  constructor(context: ConsumeContext) {
    this.context = context;
    // Serve the questions from the start: after a restart, other nodes ask about the tokens of the previous process.
    context.questions?.serveAbout(QUESTION_SUBJECT, async (question) =>
      JSON.stringify(await (await this.load()).settling.answer(question)),
    );
  }

  load(): Promise<HttpConsumers> {
    this.service ??= import('./service.ts').then(
      (loaded) => new loaded.HttpConsumers(this.context),
      (error: unknown) => {
        this.service = null; // a fault such as a lack of file descriptors: the next request tries again
        throw error;
      },
    );
    return this.service;
  }

  async stop(): Promise<void> {
    await (await this.service)?.stop();
  }
}
