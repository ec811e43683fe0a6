/**
 * Runs the contract tests of message-store-contract.ts on each message store.
 */
import { LevelDatabase } from '../../../storage/database/level-database.ts';
import { LevelMessageStore } from '../../../storage/messages/level-message-store.ts';
import { MemoryMessageStore } from '../../../storage/messages/memory-message-store.ts';
import { SimDatabase } from '../../support/storage/sim-database.ts';
import { temporaryFolder } from '../../support/temporary-folder.ts';
import { DATABASE_OPTIONS, Events, Space, turnQueue } from '../support.ts';
import { messageStoreContract } from './message-store-contract.ts';

messageStoreContract('memory', async () => {
  const store = new MemoryMessageStore(turnQueue());
  return { store, close: () => store.close() };
});

messageStoreContract('simulated disk', async () => {
  const kv = new SimDatabase((run) => {
    setImmediate(run);
  });
  const events = new Events();
  const store = await LevelMessageStore.open(kv, turnQueue(), events, new Space(), DATABASE_OPTIONS);
  return {
    store,
    close: async () => {
      await store.close();
      if (events.fatal[0] !== undefined) throw events.fatal[0];
    },
  };
});

messageStoreContract('LevelDB', async () => {
  const path = temporaryFolder('store');
  const kv = await LevelDatabase.open(path, { writeBufferBytes: 1024 * 1024, createIfMissing: true });
  const events = new Events();
  const store = await LevelMessageStore.open(kv, turnQueue(), events, new Space(), DATABASE_OPTIONS);
  return {
    store,
    close: async () => {
      await store.close();
      if (events.fatal[0] !== undefined) throw events.fatal[0];
    },
  };
});
