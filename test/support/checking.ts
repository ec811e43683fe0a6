/** Turns on the checks for tests (proto/base/invariant.ts) in this process and its children. It must be the first import. */
process.env['WARREN_TEST_CHECKS'] = '1';
