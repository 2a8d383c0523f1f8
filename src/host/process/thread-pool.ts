/** Sizes libuv's thread pool, which runs all file operations, zlib, RSA and the system's name lookups. */

/**
 * A call on a hung disk holds its thread. Each user of a disk makes only one or a few calls at a time
 * (docs/internals/storage.md), but together they would take all of the default four.
 */
const THREADS = 16

/** Call before the pool's first use, when libuv reads the variable. Child processes do not inherit it. */
export function enlargeThreadPool(env: NodeJS.ProcessEnv): void {
  if (env.UV_THREADPOOL_SIZE !== undefined) return
  env.UV_THREADPOOL_SIZE = String(THREADS)
  process.getBuiltinModule('node:fs').access(process.execPath, () => {})
  delete env.UV_THREADPOOL_SIZE
}
