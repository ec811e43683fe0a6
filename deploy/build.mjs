// Forwards to the build, for scripts that call this path.
import './tooling/build.mjs';
