/** What the bearer of a secret may do, for as long as nothing changes that. */
import type { WallMs } from '../../base/units.ts'
import { type Authorizer, allowAll } from '../../core/acl/authorizer.ts'
import type { Cancel, Host } from '../../host/host.ts'
import type { AclToken } from '../../model/acl.ts'
import { msOf } from '../../model/time.ts'

export interface Rights {
  readonly can: Authorizer
  /** Undefined where the secret stands for no stored token. */
  readonly token: AclToken | undefined
  /** Calls once, when this does not hold any more: then the secret is to be looked up anew. */
  onEnd(run: () => void): Cancel
}

/**
 * At once where nobody else must be asked.
 * @throws ConsulError acl-not-found, or rejects with it
 */
export type FindRights = (secret: string) => Rights | Promise<Rights>

const never: Cancel = () => {}

/** The stored tokens for which authorizers speak. */
const bearers = new WeakMap<Authorizer, AclToken>()

/** @returns undefined where the secret stood for no stored token */
export function bearerOf(can: Authorizer): AclToken | undefined {
  return bearers.get(can)
}

export function lasting(can: Authorizer, token?: AclToken): Rights {
  if (token !== undefined) bearers.set(can, token)
  return { can, token, onEnd: () => never }
}

/** Of everybody, where access control is off. */
export const UNRESTRICTED = lasting(allowAll)

/** Rights that end when they are told to. */
export class PassingRights implements Rights {
  readonly can: Authorizer
  readonly token: AclToken | undefined
  readonly #listeners = new Set<() => void>()
  readonly #watched: (watched: boolean) => void
  #ended = false

  /** @param watched told whenever somebody begins to wait for the end, and when nobody does any more */
  constructor(can: Authorizer, token: AclToken | undefined, watched: (watched: boolean) => void = () => {}) {
    this.can = can
    this.token = token
    if (token !== undefined) bearers.set(can, token)
    this.#watched = watched
  }

  /** Somebody waits for the end. */
  get watched(): boolean {
    return this.#listeners.size > 0
  }

  onEnd(run: () => void): Cancel {
    this.#listeners.add(run)
    // They may have ended while the caller awaited them.
    if (this.#ended) queueMicrotask(() => this.end())
    else if (this.#listeners.size === 1) this.#watched(true)
    return () => {
      if (this.#listeners.delete(run) && this.#listeners.size === 0) this.#watched(false)
    }
  }

  end(): void {
    this.#ended = true
    if (this.#listeners.size === 0) return
    const listeners = [...this.#listeners]
    this.#listeners.clear()
    this.#watched(false)
    for (const run of listeners) run()
  }
}

/**
 * Calls back when the wall clock reaches `expires`, also if that clock is set back meanwhile or the delay exceeds a timer's.
 * @param expires infinite for a token that never expires
 */
export function onExpiry(host: Pick<Host, 'now' | 'date' | 'wake'>, expires: WallMs, run: () => void): Cancel {
  if (expires === Number.POSITIVE_INFINITY) return never
  const arm = (): Cancel =>
    host.wake(host.now() + expires - host.date(), () => {
      if (host.date() >= expires) run()
      else cancel = arm()
    })
  let cancel = arm()
  return () => cancel()
}

export function expiryOf({ ExpirationTime: expires }: AclToken): WallMs {
  return expires === null ? Number.POSITIVE_INFINITY : msOf(expires)
}

/** By what a token is named in the log; "" where that cannot be learnt. */
export async function accessorOf(find: FindRights, secret: string): Promise<string> {
  try {
    const { can } = await find(secret)
    return can.accessor ?? ''
  } catch {
    return ''
  }
}

/** What the token may do, for those who ask once. @param token absent for whoever shows none */
export type Authorize = (token?: string) => Authorizer | Promise<Authorizer>

export function authorizeBy(find: FindRights): Authorize {
  return (token = '') => {
    const rights = find(token)
    return rights instanceof Promise ? rights.then(({ can }) => can) : rights.can
  }
}
