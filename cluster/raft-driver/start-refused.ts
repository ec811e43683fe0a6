/**
 * Ends a start because the cluster permanently refuses this disk. The text says what an operator can do.
 */
export class StartRefused extends Error {
  constructor(reason: string) {
    super(reason);
    this.name = 'StartRefused';
  }
}
