/** Exiting while the system resolver is stalled. */
import { loadFfi } from './ffi.ts'

/**
 * A normal exit waits for libuv's threads, and a silent name server holds one for ten seconds per search domain. Call this
 * last: the exit handlers that are added later do not run. Without `node:ffi`, the process waits.
 */
export function skipLookupsAtExit(): void {
  process.on('exit', (code) => {
    if (!process.getActiveResourcesInfo().includes('GetAddrInfoReqWrap')) return
    const signatures = { _exit: { arguments: ['int32'], return: 'void' } }
    loadFfi()?.dlopen<{ _exit(code: number): void }>(null, signatures).functions._exit(code)
  })
}
