/**
 * Keeps a Vault token valid: renews it for as long as Vault allows, and logs in again only when it is about to be lost.
 */
import type { Log } from '../../../base/logging/log.ts'
import { messageOf } from '../../../base/message-of.ts'
import type { Instant, Millis } from '../../../base/text/units.ts'
import type { Cancel, Host } from '../../../host/host.ts'
import { ConsulError } from '../../../model/errors.ts'
import { hasStatus, type VaultConnection, type VaultData } from './vault-connection.ts'
import type { VaultFiles } from './vault-files.ts'
import { loginRequest } from './vault-login.ts'
import type { Environment, VaultSettings } from './vault-settings.ts'

export interface VaultToken {
  current(): string
  /** Call after a 403: logs in again if the token has been revoked. Never rejects. */
  recover(): Promise<void>
  stop(): void
}

/**
 * The token of a server's latest login. It outlives providers, so that a single-use credential is not needed again
 * after a configuration change, a failed start or a regained leadership.
 */
export interface LoginCache {
  latest?: { key: string; token: string }
}

export interface VaultTokenDeps {
  host: Pick<Host, 'now' | 'date' | 'wake' | 'random' | 'fetch' | 'wallSteps'>
  env: Environment
  send: VaultConnection
  files: VaultFiles
  logins: LoginCache
  log: Log
}

interface Lease {
  token: string
  renewable: boolean
  /** The increment that each renewal requests: the token's initial TTL, not its remaining one. */
  incrementMs: Millis
  /** Infinite for a token without a TTL. */
  expiresAt: Instant
}

/** The fraction of its remaining TTL after which a token is renewed. */
const RENEW_AT = 2 / 3
const DELAY_MS_MIN: Millis = 500
const RETRY_MS: Millis = 10_000

/** Rejects if the login fails, or Vault does not know the token. */
export async function openToken(deps: VaultTokenDeps, settings: VaultSettings): Promise<VaultToken> {
  const { host, env, send, files, logins, log } = deps
  const { address, namespace, login } = settings
  const cacheKey = JSON.stringify([address, namespace, login, settings.tls])
  let cancel: Cancel = () => {}
  let stopped = false
  let recovery: { at: Instant; done: Promise<void> } | undefined

  async function call<T>(method: 'GET' | 'POST', path: string, token: string, data?: VaultData): Promise<T> {
    return JSON.parse((await send({ method, namespace, path, token, data })) || '{}')
  }

  async function lookUp(token: string): Promise<Lease> {
    log.secrets.hide(token)
    type Found = { data?: { ttl?: number; creation_ttl?: number; renewable?: boolean; expire_time?: string | null } }
    const { data = {} } = await call<Found>('GET', 'auth/token/lookup-self', token)
    const { ttl = 0, creation_ttl = 0, renewable = false, expire_time } = data
    const expiresAt = ttl > 0 || expire_time ? host.now() + ttl * 1000 : Number.POSITIVE_INFINITY
    return { token, renewable, incrementMs: Math.max(ttl, creation_ttl) * 1000, expiresAt }
  }

  async function logIn(): Promise<Lease> {
    const { path, data } = await loginRequest(login!, { host, env, read: files.read })
    const token = (await call<{ auth?: { client_token?: string } }>('POST', path, '', data)).auth?.client_token
    if (!token) throw new ConsulError('refused', 'login response did not return client token')
    logins.latest = { key: cacheKey, token }
    return lookUp(token)
  }

  /** Prefers a new login, since that picks up changes to the role's policies. */
  async function logInOrResume(): Promise<Lease> {
    try {
      return await logIn()
    } catch (error) {
      const { latest } = logins
      if (latest?.key !== cacheKey || !(error instanceof ConsulError)) throw error
      const resumed = await lookUp(latest.token).catch(() => Promise.reject(error))
      log.warn('Vault login failed, continuing with the token of the previous one', { error: messageOf(error) })
      return resumed
    }
  }

  const remaining = (): Millis => lease.expiresAt - host.now()

  /** @returns false if the token is invalid, or so close to its maximum TTL that it must be replaced */
  async function renew(): Promise<boolean> {
    const renewed = lease
    if (!renewed.renewable) return false
    try {
      type Renewed = { auth?: { lease_duration?: number } }
      const increment = `${renewed.incrementMs / 1000}s`
      const { auth } = await call<Renewed>('POST', 'auth/token/renew-self', renewed.token, { increment })
      const grantedMs = (auth?.lease_duration ?? 0) * 1000
      renewed.expiresAt = host.now() + grantedMs
      return grantedMs >= renewed.incrementMs / 2
    } catch (error) {
      // An outage is no reason to give up a token that is still valid.
      if (login === undefined || (remaining() > 0 && !hasStatus(error, 400, 403))) throw error
      return false
    }
  }

  async function refresh(): Promise<void> {
    if (await renew()) return
    if (login !== undefined) return replace()
    const seconds = Math.max(0, Math.round(remaining() / 1000))
    log.warn('The Vault token cannot be renewed further: configure a periodic token or an auth method', { seconds })
  }

  async function replace(): Promise<void> {
    lease = await logIn()
    log.info('Successfully re-authenticated with Vault using auth method')
  }

  function schedule(delayMs = remaining() * RENEW_AT): void {
    cancel()
    if (stopped || !Number.isFinite(delayMs)) return
    cancel = host.wake(host.now() + Math.max(delayMs, DELAY_MS_MIN), () => {
      refresh().then(
        () => {
          if (lease.renewable || login !== undefined) schedule()
        },
        (error: unknown) => {
          log.error('Error renewing token for Vault provider', { error: messageOf(error) })
          schedule(remaining() > 0 ? Math.min(RETRY_MS, remaining() / 2) : RETRY_MS)
        },
      )
    })
  }

  async function replaceIfRevoked(): Promise<void> {
    const isRevoked = await lookUp(lease.token).then(
      () => false,
      (error: unknown) => hasStatus(error, 403),
    )
    // If the token is still valid, a policy caused the 403, and this attempt does not count against the rate limit on
    // logins.
    if (!isRevoked) recovery = undefined
    else await replace().then(() => schedule())
  }

  /** After a step of the wall clock, only Vault can tell whether that time has really passed. */
  function checkAfterStep(): void {
    const checked = lease
    lookUp(checked.token).then(
      ({ expiresAt }) => {
        checked.expiresAt = expiresAt
        schedule()
      },
      () => schedule(checked === lease ? 0 : undefined),
    )
  }

  let lease = await (login === undefined ? lookUp(settings.token) : logInOrResume())
  schedule()
  const unsubscribe = host.wallSteps?.onStep((stepMs) => stepMs > 0 && Number.isFinite(remaining()) && checkAfterStep())
  return {
    current: () => lease.token,
    async recover() {
      if (login === undefined || stopped) return
      if (recovery === undefined || host.now() >= recovery.at + RETRY_MS) {
        const done = replaceIfRevoked().catch((error: unknown) => {
          log.error('The Vault token is no longer valid, and logging in again failed', { error: messageOf(error) })
        })
        recovery = { at: host.now(), done }
      }
      await recovery.done
    },
    stop() {
      stopped = true
      cancel()
      unsubscribe?.()
    },
  }
}
