/** The interface of a cloud auto-join provider. This file contains only types. */
import type { Log } from '../../../base/logging/log.ts'
import type { Host } from '../../../host/host.ts'

/** The `key=value` pairs of an auto-join string, including `provider`. An empty value counts as absent. */
export type ProviderArgs = Readonly<Record<string, string | undefined>>

export type DiscoverHost = Pick<Host, 'now' | 'date' | 'wake' | 'random' | 'fetch' | 'capture' | 'lookupSrv'>

export interface ProviderDeps {
  host: DiscoverHost
  log: Log
  /** Providers read variables from here, never from `process.env`. */
  env: Readonly<Record<string, string | undefined>>
  /** Aborted at shutdown, and when the lookup exceeds its deadline. */
  signal: AbortSignal
  /** The User-Agent header for API requests. */
  userAgent: string
  /**
   * Redacts a credential from this lookup's error. Unlike `log.secrets.hide`, it suits short-lived tokens, which would
   * evict the agent's own secrets there.
   */
  hide(secret: string): void
}

/**
 * Called once per join attempt.
 * @returns addresses, each with an optional port; empty if nothing matches
 * @throws Error whose message the caller logs
 */
export type Provider = (args: ProviderArgs, deps: ProviderDeps) => Promise<string[]>
