/**
 * Watches the central configuration (config entries) of this node's proxies and gateways, with one blocking query loop
 * each and a delay after errors. core/local applies the results.
 */
import { messageOf } from '../../base/message-of.ts'
import type { CentralDefaults, CentralQuestion } from '../../core/local/local.ts'
import type { Host } from '../../host/host.ts'
import { ConsulError, isGoingDown } from '../../model/errors.ts'
import type { Caller } from '../../model/rpc.ts'
import { keepReading, type Reading } from '../rpc/keep-reading.ts'

export interface Central {
  follow(id: string, question: CentralQuestion): void
  unfollow(id: string): void
  /**
   * Fetches the configuration once.
   * @throws ConsulError naming the service if the RPC fails
   */
  ask(id: string, question: CentralQuestion): Promise<CentralDefaults>
  /** Starts the queries; none run before this. */
  start(): void
  /** Retries failed queries immediately. */
  again(): void
  stop(): void
}

interface Watch {
  question: CentralQuestion
  /** Undefined until `start`. */
  reading: Reading | undefined
}

export function followCentral(deps: {
  host: Pick<Host, 'now' | 'wake' | 'log'>
  caller: Pick<Caller, 'call'>
  tell(id: string, defaults: CentralDefaults): void
}): Central {
  const { host, caller, tell } = deps
  const watches = new Map<string, Watch>()
  let started = false

  function startWatch(id: string, watch: Watch): void {
    watch.reading = keepReading({
      host,
      read: (blocking, signal) =>
        caller.call('ConfigEntry.ResolveServiceConfig', { ...watch.question, ...blocking }, { signal }),
      tell: (reply) => tell(id, reply),
      failed(error) {
        if (isGoingDown(error)) return
        host.log.error('error handling service update', {
          error: `error watching service config: ${messageOf(error)}`,
        })
      },
    })
  }

  return {
    follow(id, question) {
      const before = watches.get(id)
      if (before !== undefined && JSON.stringify(before.question) === JSON.stringify(question)) return
      before?.reading?.stop()
      const watch: Watch = { question, reading: undefined }
      watches.set(id, watch)
      if (started) startWatch(id, watch)
    },
    unfollow(id) {
      watches.get(id)?.reading?.stop()
      watches.delete(id)
    },
    async ask(id, question) {
      try {
        return await caller.call('ConfigEntry.ResolveServiceConfig', { ...question, AllowStale: true })
      } catch (error) {
        const what = `could not retrieve initial service_defaults config for service "${id}"`
        const code = error instanceof ConsulError ? error.code : 'refused'
        throw new ConsulError(code, `${what}: ${messageOf(error)}`, { cause: error })
      }
    },
    start() {
      if (started) return
      started = true
      for (const [id, watch] of watches) startWatch(id, watch)
    },
    again() {
      for (const { reading } of watches.values()) reading?.hurry()
    },
    stop() {
      for (const { reading } of watches.values()) reading?.stop()
      watches.clear()
    },
  }
}
