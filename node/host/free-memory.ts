/**
 * Makes glibc's malloc return its free memory to the system. By itself, it returns only the end of its heap, and keeps
 * 30 to 60 MB after a load. Source: malloc_trim(3).
 */

/** Returns false if this process has no glibc, or may not call it. Takes about 5 ms for 50 MB. */
export function trimFreeMemory(): boolean {
  const { emitWarning } = process;
  process.emitWarning = () => {}; // the module announces that it is experimental, which is no matter for an operator
  try {
    const signatures = { malloc_trim: { arguments: ['u64'], return: 'i32' } } as const;
    using library = process.getBuiltinModule('node:ffi').dlopen(null, signatures);
    library.functions.malloc_trim(0n);
    return true;
  } catch {
    return false; // expected with another C library, or if an option of Node.js forbids the module
  } finally {
    process.emitWarning = emitWarning;
  }
}
