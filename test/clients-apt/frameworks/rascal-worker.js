// A rascal subscriber of the queue `jobs`, with the default handling of errors: node rascal-worker.js URL
import rascal from 'rascal';
import { sendMail } from './mail.js';

const vhost = { connection: { url: process.argv[2] }, queues: ['jobs'], subscriptions: { jobs: { queue: 'jobs' } } };
const broker = await rascal.BrokerAsPromised.create(rascal.withDefaultConfig({ vhosts: { '/': vhost } }));
const subscription = await broker.subscribe('jobs');
subscription.on('error', console.error);
subscription.on('message', (_message, content, ackOrNack) => sendMail(String(content)).then(ackOrNack, ackOrNack));
