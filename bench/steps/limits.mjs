// Inputs, files and patterns at the limits of docs/reference/limits.md and of the pages that it names. The size of a
// scene is the percentage of each limit.
import { fileOperations } from './limit-files.mjs';
import { inputOperations, protocolOperations } from './limit-inputs.mjs';
import { patternOperations } from './limit-patterns.mjs';
import { serviceOperations } from './limit-services.mjs';

const scene = (title, operationsOf) => ({
  title,
  size: 100,
  operations: (stage, percent) => operationsOf(stage, (limit) => Math.ceil((limit * percent) / 100)),
});

export const limitScenes = [
  scene('limits of patterns', patternOperations),
  scene('limits of AMQP 0-9-1', inputOperations),
  scene('limits of other protocols', protocolOperations),
  scene('limits of services', serviceOperations),
  scene('limits of files', fileOperations),
];
