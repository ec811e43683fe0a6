/** The only file that imports pino. A node with a silent log does not load it. */
export { pino } from 'pino';
