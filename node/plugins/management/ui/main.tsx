/** Starts the web UI: shows the login page, or the pages if the browser has a session. */
import './styles/base.css';
import './styles/frame.css';
import './styles/controls.css';
import './styles/forms.css';
import './styles/tables.css';
import './styles/dialogs.css';
import { render } from 'preact';
import { Frame } from './app/frame.tsx';
import { LoginPage } from './login/login-page.tsx';
import { resumeSession } from './login/session.ts';
import { currentUser } from './state/user.ts';

function App() {
  return currentUser.value === null ? <LoginPage /> : <Frame />;
}

await resumeSession();
render(<App />, document.getElementById('app')!);
