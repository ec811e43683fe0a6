/** Reads the header `Idempotency-Key`, and computes the hash by which queues recognise a repetition (decision 0037). */
import { hash } from 'node:crypto';
import { badRequest } from '../http-refusal.ts';
import type { Target } from './target.ts';

const KEY_LENGTH_MAX = 255;

/**
 * Returns the hash of a key in its scope. Every node and every release must compute the same value.
 * @param header with or without the quotes of a structured field (RFC 8941)
 * @throws HttpRefusal
 */
export function keyDigestOf(header: string, user: string, { vhost, exchange, routingKey }: Target): Buffer {
  const key = header.length >= 2 && header.startsWith('"') && header.endsWith('"') ? header.slice(1, -1) : header;
  if (key === '' || key.length > KEY_LENGTH_MAX) {
    throw badRequest(`Idempotency-Key: expected 1 to ${KEY_LENGTH_MAX} characters, found ${key.length}`);
  }
  return hash('sha256', JSON.stringify([vhost, user, exchange, routingKey, key]), 'buffer');
}
