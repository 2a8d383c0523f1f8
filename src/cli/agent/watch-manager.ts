/** Starts, reloads and stops the watches in the agent's configuration. Their code is loaded only if there are any. */

import type { CarryOver } from '../../base/carry-over.ts'
import type { Log } from '../../base/logging/log.ts'
import type { Drainable } from '../../host/host.ts'
import type { ListenerConfig, OwnApi } from './own-api.ts'
import type { ConfiguredWatch, RunningWatches } from './watches.ts'

export interface WatchManager extends Drainable {
  /**
   * Compiles the watches that the next `start` or `reload` activates.
   * @throws Error for the first invalid watch
   */
  compile(config: { watches: readonly Record<string, unknown>[] }): Promise<void>
  /** @param address of the agent's HTTP API */
  start(address: string): void
  reload(config: ListenerConfig): void
  stop(): void
}

export function makeWatchManager(
  initial: ListenerConfig,
  env: Readonly<Record<string, string | undefined>>,
  log: Log,
  carryOver?: CarryOver,
): WatchManager {
  const { ports } = initial
  let { tls } = initial
  let address: string | undefined
  let compiled: ConfiguredWatch[] = []
  let open: ((address: string) => { api: OwnApi; watches: RunningWatches }) | undefined
  let running: ReturnType<NonNullable<typeof open>> | undefined
  const positions = carryOver?.keep('watches', () => running?.watches.positions())

  function run(): void {
    if (address === undefined) return
    running ??= open?.(address)
    running?.watches.replace(compiled)
  }

  return {
    async compile({ watches }) {
      compiled = []
      if (watches.length === 0) return
      const [{ compileWatches, runWatches }, { ownApi }, { readToken }] = await Promise.all([
        import('./watches.ts'),
        import('./own-api.ts'),
        import('../../client/credentials.ts'),
      ])
      compiled = compileWatches(watches, log, ports.http >= 0 || ports.https >= 0)
      // The client is created once, so a reload need not block on the token file.
      if (running !== undefined) return
      const token = readToken({}, env)
      open = (at) => {
        const api = ownApi(at, { ports, tls }, token)
        return { api, watches: runWatches(api.consul, log.named('watch'), positions) }
      }
    },
    start(at) {
      address = at
      run()
    },
    reload(fresh) {
      tls = fresh.tls
      running?.api.reload(fresh)
      run()
    },
    prepare: () => running?.watches.prepare?.(),
    cancel: () => running?.watches.cancel?.(),
    stop: () => running?.watches.replace([]),
  }
}
