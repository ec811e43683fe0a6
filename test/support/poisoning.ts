/** Makes this process and its children poison reused memory (proto/base/poison.ts). It must be the first import. */
process.env['WARREN_TEST_POISON'] = '1';
