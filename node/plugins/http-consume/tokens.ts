/**
 * The identifiers that HTTP consumers get:
 *
 *   consumer id   NODE.SECRET                   the id of an event stream
 *   token         NODE.SECRET.POSITION.NUMBER   settles one delivery
 *
 * NODE is the id of the consumer's node, and SECRET has 128 random bits. NUMBER counts the deliveries of the consumer,
 * so the token of a message that has timed out cannot settle its next delivery.
 */
import { randomBytes } from 'node:crypto';

const CONSUMER_ID = /^([\w-]{1,64})\.[\w-]{22}$/;
const TOKEN = /^(([\w-]{1,64})\.[\w-]{22})\.(0|[1-9]\d{0,14})\.([1-9]\d{0,14})$/;

export interface Token {
  readonly nodeId: string;
  readonly consumerId: string;
  readonly position: number;
  readonly number: number;
}

export function newConsumerId(nodeId: string): string {
  return `${nodeId}.${randomBytes(16).toString('base64url')}`;
}

/** Returns null if the text is not a consumer id. */
export function nodeOfConsumer(text: string): string | null {
  return CONSUMER_ID.exec(text)?.[1] ?? null;
}

export function tokenText(consumerId: string, position: number, number: number): string {
  return `${consumerId}.${position}.${number}`;
}

/** Returns null if the text is not a token. */
export function parseToken(text: string): Token | null {
  const [, consumerId, nodeId, position, number] = TOKEN.exec(text) ?? [];
  if (consumerId === undefined || nodeId === undefined) return null;
  return { nodeId, consumerId, position: Number(position), number: Number(number) };
}
