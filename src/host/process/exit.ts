/** Exiting while the system resolver is stalled, or a disk hangs. */
import { loadFfi } from './ffi.ts'

const POOL_CALLS = new Set(['GetAddrInfoReqWrap', 'FSReqCallback', 'FSReqPromise', 'CloseReq'])

/**
 * A normal exit waits for libuv's threads. A silent name server holds one for ten seconds per search domain, and a hung
 * disk for ever. Call this last: the exit handlers that are added later do not run. Without `node:ffi`, the process
 * waits.
 */
export function skipThreadPoolAtExit(): void {
  process.on('exit', (code) => {
    if (!process.getActiveResourcesInfo().some((name) => POOL_CALLS.has(name))) return
    const signatures = { _exit: { arguments: ['int32'], return: 'void' } }
    loadFfi()?.dlopen<{ _exit(code: number): void }>(null, signatures).functions._exit(code)
  })
}
