/** The whole suite on queues that sometimes answer "moved, ask again". */
import { runSuiteOn } from './suite.ts';

runSuiteOn('moved');
