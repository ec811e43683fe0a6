/** The footer: the API call and the command that return the data of the page, the user, and the theme. */
import { apiUrl, baseUrl } from '../api/client.ts';
import { Select } from '../components/form.tsx';
import { pageSource } from '../components/page.tsx';
import { Name } from '../components/text.tsx';
import { theme } from '../state/preferences.ts';
import { currentUser } from '../state/user.ts';

const THEMES = [
  ['system', 'System theme'],
  ['light', 'Light theme'],
  ['dark', 'Dark theme'],
] as const;

export function Footer() {
  const source = pageSource.value;
  return (
    <footer class="bar footer">
      {source && (
        <div class="bar">
          Same data:
          <ApiCall call={source.api} />
          {source.command && <code class="command">warrenctl {source.command}</code>}
        </div>
      )}
      <div class="bar end">
        <span>
          Logged in as <Name text={currentUser.value?.name ?? ''} />
        </span>
        <a href={apiUrl('')}>HTTP API</a>
        <a href={`${baseUrl}cli/`}>rabbitmqadmin</a>
        <Select aria-label="Theme" options={THEMES} value={theme.value} onChange={(name) => (theme.value = name)} />
      </div>
    </footer>
  );
}

/**
 * Links to the API call of the page. A browser can only follow a GET request, so other methods link to the reference.
 */
function ApiCall({ call }: { readonly call: string }) {
  const [, method = 'GET', path = call] = /^([A-Z]+) (.*)/.exec(call) ?? [];
  return (
    <a href={apiUrl(method === 'GET' ? path : '')}>
      <code>
        {method} /api/{path}
      </code>
    </a>
  );
}
