// Forwards to the test runner, for scripts that call this path.
import './tooling/test.mjs';
