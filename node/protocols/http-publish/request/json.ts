/** Parses JSON with the limits of the management API on depth and number of values. */
import { isObject, type JsonObject, parseJson } from '../../../management/json-input.ts';
import { ApiError } from '../../../management/route.ts';
import { badRequest } from '../http-refusal.ts';

/** @param what begins the explanation of a refusal. @throws HttpRefusal */
export function jsonObjectOf(what: string, bytes: Buffer): JsonObject {
  try {
    const value = parseJson(bytes);
    if (isObject(value)) return value;
  } catch (error) {
    throw error instanceof ApiError ? badRequest(`${what}: ${error.message}`) : error;
  }
  throw badRequest(`${what}: expected a JSON object`);
}
