/**
 * OIDC logins that await the browser's callback. They are held only in the leader's memory, so users must start over
 * after an election. Anyone can start a login, so their number and size are bounded and the oldest are evicted.
 */
import { BoundedCache } from '../../../base/cache/bounded-cache.ts'
import { sizeOf } from '../../../base/cache/heap-size.ts'
import type { Instant } from '../../../base/text/units.ts'
import type { Host } from '../../../host/host.ts'
import type { AuthRequest, CodeFlow } from './oidc.ts'

export interface PendingLogin extends AuthRequest {
  AuthMethod: string
  /** Must be repeated in the callback; "" if not used. */
  ClientNonce: string
  Meta: Record<string, string> | null
}

export interface PendingLogins {
  /** @returns the authorization URL for the browser */
  begin(login: Omit<PendingLogin, 'state' | 'nonce' | 'verifier'>, flow: CodeFlow): Promise<string>
  /** Removes and returns a login, so that each state is valid once. */
  take(state: string): PendingLogin | undefined
}

const LOGIN_TTL_MS = 10 * 60_000
const PENDING_MAX = 10_000
/** RFC 6749 section 10.10 recommends 160 bits. */
const SECRET_BYTES = 20

export function pendingLogins(host: Pick<Host, 'now' | 'random'>): PendingLogins {
  /** By OAuth state, oldest first. */
  const logins = new BoundedCache<{ login: PendingLogin; until: Instant }>({ entriesMax: PENDING_MAX })
  const secret = () => Buffer.from(host.random.bytes(SECRET_BYTES)).toString('hex')

  return {
    async begin(request, flow) {
      const login = { ...request, state: secret(), nonce: secret(), verifier: secret() + secret() }
      const url = await flow.begin(login)
      // Copied, since a field may be a slice of the request.
      logins.set(login.state, { login: structuredClone(login), until: host.now() + LOGIN_TTL_MS }, sizeOf(login))
      return url
    },

    take(state) {
      const found = logins.get(state)
      logins.delete(state)
      return found === undefined || found.until < host.now() ? undefined : found.login
    },
  }
}
