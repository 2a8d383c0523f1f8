/**
 * Configuration reload: reads the configuration again and passes its reloadable part to each registered handler.
 * Nothing changes if the configuration is invalid. Handlers that can reject it must be registered first. Source:
 * agent/agent.go (ReloadConfig).
 */
import type { Log } from '../../base/logging/log.ts'
import { ConsulError } from '../../model/errors.ts'
import { KEYS, type ReloadableField } from './keys.ts'
import type { RuntimeConfig } from './runtime.ts'

/**
 * The reloadable fields: those named by the `reload` option of a key declaration. A handler that reads any other field
 * does not compile.
 */
export type ReloadableConfig = Pick<RuntimeConfig, ReloadableField>

type Handler<Config> = (reloaded: Config) => void | Promise<void>
type Reread = () => RuntimeConfig | Promise<RuntimeConfig>
export type OnReload = (handler: Handler<ReloadableConfig>) => void

/** What is needed to find out what a reload or a restart would change. */
export interface ConfigFiles {
  /** Loads the configuration without any effect, and rejects if it is invalid. */
  read(given?: Record<string, unknown>): Promise<{ config: RuntimeConfig; warnings: string[] }>
  /** The settings from the servers (auto_config). */
  given(): Record<string, unknown> | undefined
  /** As of the last reload that succeeded. */
  applied: RuntimeConfig
}

export interface Reloads {
  /** Handlers run in registration order. */
  onReload: OnReload
  /** Like `onReload`, with the whole configuration, including the changes that take effect only after a restart. */
  onReread(handler: Handler<RuntimeConfig>): void
  /** Reloads are serialized. Rejects with the configuration or handler error. */
  reload(): Promise<void>
}

/** @param reread loads the configuration and throws if it is invalid; undefined if it cannot be reloaded */
export function makeReloads(log: Log, reread: Reread | undefined): Reloads {
  const handlers: ((config: RuntimeConfig, reloadable: ReloadableConfig) => void | Promise<void>)[] = []
  let last: Promise<void> = Promise.resolve()

  async function reload(): Promise<void> {
    if (reread === undefined) throw new ConsulError('refused', "this agent's configuration cannot be reloaded")
    const fresh = await readAgain(reread)
    const reloadable = reloadablePart(fresh)
    for (const handler of handlers) await handler(fresh, reloadable)
    log.debug('configuration reloaded', { services: fresh.services.length, checks: fresh.checks.length })
  }

  return {
    onReload: (handler) => handlers.push((_, reloadable) => handler(reloadable)),
    onReread: (handler) => handlers.push((config) => handler(config)),
    reload() {
      last = last.then(reload, reload)
      return last
    },
  }
}

function reloadablePart(config: RuntimeConfig): ReloadableConfig {
  const fields = [...KEYS.values()].flatMap(({ reload }) => reload ?? [])
  // Getters, so that reload-handlers.test.ts can see which fields the handlers read.
  const getters = fields.map((field) => [field, { enumerable: true, get: () => config[field] }])
  return Object.defineProperties({}, Object.fromEntries(getters)) as ReloadableConfig
}

async function readAgain(reread: Reread): Promise<RuntimeConfig> {
  try {
    return await reread()
  } catch (error) {
    throw error instanceof Error ? new ConsulError('refused', error.message) : error
  }
}
