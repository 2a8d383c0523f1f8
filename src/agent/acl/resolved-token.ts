/** A resolved token: the permissions of a secret, valid until the token, its roles or its policies change. */

import { guarded } from '../../base/containment.ts'
import type { Index, WallMs } from '../../base/text/units.ts'
import { type Authorizer, allowAll } from '../../core/acl/authorizer.ts'
import type { Admission } from '../../host/admission.ts'
import type { Cancel } from '../../host/host.ts'
import { type AclPolicy, type AclRole, type AclToken, DOWN_ACCESSOR } from '../../model/acl/acl.ts'
import { msOf } from '../../model/time.ts'

export interface AclRows {
  policy(id: string): AclPolicy | undefined
  role(id: string): AclRole | undefined
}

export interface ResolvedToken {
  readonly authorizer: Authorizer
  /** Undefined if the secret has no stored token. */
  readonly token: AclToken | undefined
  /** The index of the last write to the token, its roles or its policies, if they come from this server's state. */
  readonly changedAt?: Index | undefined
  /** On a server of a secondary datacenter: its roles and policies that came from the primary, for lack of a copy. */
  readonly unreplicated?: AclRows | undefined
  /** Calls back once when this resolution is revoked. The secret must then be resolved again. */
  onRevoke(run: () => void): Cancel
}

/**
 * Resolves a secret, synchronously if no RPC is needed.
 * @throws ConsulError acl-not-found, or rejects with it
 */
export interface ResolveToken {
  (secret: string): ResolvedToken | Promise<ResolvedToken>
  /** The queue of the lookups that serve only admission control; undefined if this secret would not cause a lookup. */
  lookupTurns?: ((secret: string) => Admission | undefined) | undefined
}

const noop: Cancel = () => {}

/** The stored token behind each authorizer. */
const tokensByAuthorizer = new WeakMap<Authorizer, AclToken>()

/** @returns undefined if the authorizer belongs to no stored token */
export function tokenOfAuthorizer(authorizer: Authorizer): AclToken | undefined {
  return tokensByAuthorizer.get(authorizer)
}

/**
 * Whether two resolutions of one secret allow the same. A stored token keeps its authorizer until it, its roles or its
 * policies change. The permissions of other secrets are fixed.
 */
export function sameAccess(before: Authorizer, now: Authorizer): boolean {
  return before === now || (before.accessor === now.accessor && ![before, now].some(tokenOfAuthorizer))
}

export function staticToken(authorizer: Authorizer, token?: AclToken): ResolvedToken {
  if (token !== undefined) tokensByAuthorizer.set(authorizer, token)
  return { authorizer, token, onRevoke: () => noop }
}

/** The result for every secret when ACLs are disabled. */
export const UNRESTRICTED = staticToken(allowAll)

/** Whether the permissions are those that `acl.down_policy` leaves to a token that no server could resolve. */
export const isDownPolicy = ({ authorizer }: ResolvedToken): boolean => authorizer.accessor === DOWN_ACCESSOR

/** A resolved token that can be revoked. */
export class RevocableToken implements ResolvedToken {
  readonly authorizer: Authorizer
  readonly token: AclToken | undefined
  changedAt: Index | undefined
  unreplicated: AclRows | undefined
  readonly #listeners = new Set<() => void>()
  readonly #onWatched: (watched: boolean) => void
  #revoked = false

  /** @param onWatched called with true when the first listener subscribes, and with false when the last one is gone */
  constructor(authorizer: Authorizer, token: AclToken | undefined, onWatched: (watched: boolean) => void = () => {}) {
    this.authorizer = authorizer
    this.token = token
    if (token !== undefined) tokensByAuthorizer.set(authorizer, token)
    this.#onWatched = onWatched
  }

  /** Whether any listener is subscribed. */
  get watched(): boolean {
    return this.#listeners.size > 0
  }

  onRevoke(run: () => void): Cancel {
    this.#listeners.add(run)
    // The token may have been revoked while the caller awaited it.
    if (this.#revoked) queueMicrotask(() => this.revoke())
    else if (this.#listeners.size === 1) this.#onWatched(true)
    return () => {
      if (this.#listeners.delete(run) && this.#listeners.size === 0) this.#onWatched(false)
    }
  }

  revoke(): void {
    this.#revoked = true
    if (this.#listeners.size === 0) return
    const listeners = [...this.#listeners]
    this.#listeners.clear()
    this.#onWatched(false)
    // Each listener ends a read or stream of the token, so an exception must not keep the others from running.
    const errors: unknown[] = []
    for (const run of listeners) guarded(run, (error) => errors.push(error))()
    if (errors.length > 0) throw errors[0]
  }
}

export function expiryOf({ ExpirationTime: expires }: AclToken): WallMs {
  return expires === null ? Number.POSITIVE_INFINITY : msOf(expires)
}

/** The accessor ID of a secret, for logging; "" if it cannot be resolved. */
export async function accessorOf(resolveToken: ResolveToken, secret: string): Promise<string> {
  try {
    const { authorizer } = await resolveToken(secret)
    return authorizer.accessor ?? ''
  } catch {
    return ''
  }
}

/** Resolves a secret to its authorizer, for one-time checks. @param token absent for anonymous requests */
export type Authorize = (token?: string) => Authorizer | Promise<Authorizer>

export function authorizeWith(resolveToken: ResolveToken): Authorize {
  return (token = '') => {
    const resolved = resolveToken(token)
    return resolved instanceof Promise ? resolved.then(({ authorizer }) => authorizer) : resolved.authorizer
  }
}
