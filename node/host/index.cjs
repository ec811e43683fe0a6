// The entry point for `require('warren-mq')`. The build copies it next to the bundled index.js.
//
// Jest runs tests in a sandbox whose `require` can't load ES modules. This file therefore uses the loader of Node.js
// itself. The broker then runs outside the sandbox, where Jest's fake timers and mocks do not affect it.
const { runInThisContext } = require('node:vm');

const { createRequire } = runInThisContext('process').getBuiltinModule('node:module');

module.exports = createRequire(__filename)('./index.js');
