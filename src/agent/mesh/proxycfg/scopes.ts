/**
 * Decides which proxies may share a watch. Each token has a scope of its own. Tokens that may read every service and
 * node, as those with a service identity may, also share the *catalog scope*, whose queries run with any one of them.
 */
import type { Authorizer } from '../../../core/acl/authorizer.ts'
import type { ResolveToken } from '../../acl/resolved-token.ts'
import { watchToken } from '../../dispatch/live/token.ts'
import type { WatchHost } from '../../dispatch/live/watch.ts'
import type { Source } from './graph.ts'

export interface Scope {
  /** Part of the keys of the scope's cells. */
  readonly id: string
  /** The token for the next request. */
  token(): string
}

/** A token with its current permissions. When they change, a new scope replaces it, and all its watches start over. */
export interface TokenScope extends Scope {
  readonly authorizer: Authorizer
  readonly readsCatalog: boolean
}

export class CatalogScope implements Scope {
  readonly id = 'catalog'
  /** The first is in use. */
  readonly #tokens = new Set<string>()
  readonly #listeners = new Set<() => void>()
  /** The last token stays in use until the watches of its proxies have stopped. */
  #current = ''

  token(): string {
    return this.#current
  }

  add(token: string): void {
    this.#tokens.add(token)
    this.#select()
  }

  delete(token: string): void {
    this.#tokens.delete(token)
    this.#select()
  }

  /** Moves on from a token that the servers no longer grant everything, before this agent has learned of that. */
  demote(token: string): void {
    if (this.#tokens.delete(token)) this.add(token)
  }

  /** @returns a function that unsubscribes */
  onTokenChange(listener: () => void): () => void {
    this.#listeners.add(listener)
    return () => void this.#listeners.delete(listener)
  }

  #select(): void {
    const [first = this.#current] = this.#tokens
    if (first === this.#current) return
    this.#current = first
    for (const listener of this.#listeners) listener()
  }
}

/**
 * @param warn reports that a token cannot be resolved for now
 * @returns a function that gives the source of a token's scope, which is null while the token does not exist
 */
export function tokenScopes(
  host: WatchHost,
  resolveToken: ResolveToken,
  catalog: CatalogScope,
  warn: (reason: string) => void,
): (token: string) => Source<TokenScope | null> {
  let count = 0

  function start(token: string, publish: (scope: TokenScope | null) => void): () => void {
    let scope: TokenScope | null = null
    function set(next: TokenScope | null): void {
      scope = next
      if (scope?.readsCatalog) catalog.add(token)
      else catalog.delete(token)
      publish(scope)
    }
    const stop = watchToken(host, resolveToken, token, {
      resolved(authorizer, provisional) {
        // An outage says nothing about the token's permissions, and must not take services from a gateway.
        if (scope !== null && (provisional || sameRules(scope.authorizer, authorizer))) return
        set({ id: `token ${++count}`, token: () => token, authorizer, readsCatalog: readsCatalog(token, authorizer) })
      },
      suspended() {},
      unavailable: warn,
      refused: (error) => (error.code === 'acl-not-found' ? set(null) : warn(error.message)),
    })
    return () => {
      stop()
      catalog.delete(token)
    }
  }

  return (token) => ({ key: `token ${token}`, start: (publish) => start(token, publish) })
}

function sameRules(one: Authorizer, other: Authorizer): boolean {
  return (
    one === other ||
    (one.rules !== undefined && one.rules === other.rules && one.intentionDefaultAllow === other.intentionDefaultAllow)
  )
}

/** The anonymous token is left out, since servers do not tell it when they have filtered a result. */
function readsCatalog(token: string, authorizer: Authorizer): boolean {
  if (authorizer.all) return true
  return token !== '' && authorizer.allowed('service', 'read-all', '') && authorizer.allowed('node', 'read-all', '')
}
