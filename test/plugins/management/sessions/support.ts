/** Sends requests as the web UI does. */
import assert from 'node:assert/strict';

/** A request with a body is a POST. */
export function uiRequest(
  port: number,
  path: string,
  headers: Readonly<Record<string, string>>,
  body?: unknown,
): Promise<Response> {
  return fetch(`http://127.0.0.1:${port}/api/${path}`, {
    method: body === undefined ? 'GET' : 'POST',
    headers: { 'x-warren-ui': '1', 'content-type': 'application/json', ...headers },
    body: JSON.stringify(body),
  });
}

/** Returns the cookie of a new session. */
export async function logIn(port: number, username = 'guest', password = 'guest'): Promise<string> {
  const response = await uiRequest(port, 'login', {}, { username, password });
  assert.equal(response.status, 200, await response.text());
  return response.headers.get('set-cookie')?.split(';')[0] ?? '';
}

/** Returns the name of the session's user, or the error. */
export async function whoami(port: number, cookie: string): Promise<string> {
  const { name, error } = JSON.parse(await (await uiRequest(port, 'whoami', { cookie })).text());
  return name ?? error;
}
