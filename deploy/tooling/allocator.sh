# Makes the node use jemalloc, for start-warren. It returns freed memory to the system, which glibc's malloc does not.
# Nothing changes if LD_PRELOAD is set, even to nothing, or if the library is missing or does not support this kernel.
if [ -z "${LD_PRELOAD+set}" ] && [ "$(LD_PRELOAD=libjemalloc.so.2 sh -c 'echo works' 2>&1)" = works ]; then
  # Without the thread, only a busy process returns memory.
  export LD_PRELOAD=libjemalloc.so.2 MALLOC_CONF="${MALLOC_CONF-background_thread:true,max_background_threads:1}"
fi
