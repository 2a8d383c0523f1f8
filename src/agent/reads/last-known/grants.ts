/**
 * The tokens that have answers. Each is followed as a live query, so that the agent learns of its deletion, its expiry
 * and changes of its rules while servers can still report them. A token is identified by a hash, which may be stored.
 */

import { createHash } from 'node:crypto'
import { detached } from '../../../base/cache/heap-size.ts'
import { ignoreError } from '../../../base/ignore-error.ts'
import { ANSWER_TOKENS_MAX } from '../../../base/limits/table.ts'
import type { Instant, WallMs } from '../../../base/text/units.ts'
import type { Authorizer } from '../../../core/acl/authorizer.ts'
import type { Cancel, Host } from '../../../host/host.ts'
import { expiryOf, isDownPolicy, type ResolveToken, tokenOfAuthorizer } from '../../acl/resolved-token.ts'
import type { DownPolicy } from '../../config/blocks/acl.ts'
import { watchToken } from '../../dispatch/live/token.ts'
import { type GrantedEntry, type ResultTable, type Rules, rulesOf } from '../table/table.ts'
import { isUnknownToken, Refusals, type RefusalsDeps, type TiedToken } from './refusals.ts'

export interface Grant extends TiedToken {
  readonly digest: string
  readonly answers: Set<GrantedEntry>
  /** Undefined for a token from the file, until a request presents it. */
  secret?: string
  /** Undefined until a server has resolved the token, in this process or an earlier one. */
  expires?: WallMs
  /** The rules that the answers are known to satisfy. */
  rules?: Rules | undefined
  /** A read that was sent earlier may have been authorized with other rules. */
  changedAt: Instant
  usedAt: Instant
  unwatch?: Cancel
}

export interface GrantsDeps extends RefusalsDeps {
  host: Pick<Host, 'now' | 'date' | 'wake' | 'random'>
  results: ResultTable
  resolveToken: ResolveToken
  downPolicy: DownPolicy
  /** The agent's token for DNS, which is never evicted. */
  dnsToken(): string
}

const NEVER = Number.NEGATIVE_INFINITY
/** Stands for the rules of a token from the file, which differ from any that it is resolved to. */
const UNKNOWN_RULES: Rules = {}

export class Grants {
  /** Counts the changes of the tokens' data IDs. */
  revision = 0
  readonly refusals: Refusals<Grant>
  readonly #deps: GrantsDeps
  readonly #byDigest = new Map<string, Grant>()
  readonly #bySecret = new Map<string, Grant>()

  constructor(deps: GrantsDeps) {
    this.#deps = deps
    this.refusals = new Refusals(deps, {
      all: () => this.#bySecret.values(),
      revoke: (grant) => this.revoke(grant),
      onRetied: () => this.revision++,
    })
  }

  /** @returns undefined if the token has no answers */
  find(secret: string): Grant | undefined {
    let grant = this.#bySecret.get(secret)
    if (grant === undefined && this.#byDigest.size > this.#bySecret.size) {
      grant = this.#byDigest.get(digestOf(secret))
      if (grant !== undefined) this.#watch(grant, secret)
    }
    if (grant !== undefined) grant.usedAt = this.#deps.host.now()
    return grant
  }

  /** The caller must add an answer, or call `release`. */
  open(secret: string): Grant {
    const found = this.find(secret)
    if (found !== undefined) return found
    const grant = this.#add(digestOf(secret))
    this.#watch(grant, secret)
    return grant
  }

  /** The same for a token from the file. */
  restore(digest: string, expires: WallMs, dataId: string): Grant {
    return this.#byDigest.get(digest) ?? Object.assign(this.#add(digest), { expires, dataId, rules: UNKNOWN_RULES })
  }

  /** Forgets a token that has no answers. */
  release(grant: Grant): void {
    if (grant.answers.size > 0 || this.#byDigest.get(grant.digest) !== grant) return
    grant.unwatch?.()
    this.#byDigest.delete(grant.digest)
    if (grant.secret !== undefined) this.#bySecret.delete(grant.secret)
  }

  revoke(grant: Grant): void {
    for (const answer of [...grant.answers]) this.#deps.results.revoke(answer)
  }

  /** Call after `ACL not found`, and before `isForeign`. */
  async judgeRefusal(secret: string): Promise<void> {
    const grant = this.find(secret)
    if (grant !== undefined) await this.refusals.isForeign(grant)
  }

  /** Whether the servers refuse the token only because they have other data. */
  isForeign(secret: string): boolean {
    return this.find(secret)?.isForeign === true
  }

  /** Whether the token's answers may be served while no server responds. */
  permits(grant: Grant): boolean {
    const { host, downPolicy, resolveToken } = this.#deps
    if (grant.judgement !== undefined) return false
    if (grant.expires === undefined) return downPolicy === 'allow'
    if (host.date() >= grant.expires) {
      this.revoke(grant)
      return false
    }
    if (downPolicy !== 'deny') return true
    const resolved = resolveToken(grant.secret!)
    if (resolved instanceof Promise)
      resolved.catch(ignoreError('its TTL has passed, and the watch reports the outcome'))
    return !(resolved instanceof Promise) && !isDownPolicy(resolved)
  }

  #add(digest: string): Grant {
    if (this.#byDigest.size >= ANSWER_TOKENS_MAX) {
      const spared = digestOf(this.#deps.dnsToken())
      const others = [...this.#byDigest.values()].filter((each) => each.digest !== spared)
      const { answers } = others.reduce((oldest, each) => (each.usedAt < oldest.usedAt ? each : oldest))
      for (const answer of [...answers]) this.#deps.results.drop(answer)
    }
    const { dataId } = this.refusals
    const grant = { digest, dataId, answers: new Set<GrantedEntry>(), changedAt: NEVER, usedAt: this.#deps.host.now() }
    this.#byDigest.set(digest, grant)
    return grant
  }

  #watch(grant: Grant, secret: string): void {
    const { host, resolveToken } = this.#deps
    grant.secret = detached(secret)
    this.#bySecret.set(grant.secret, grant)
    grant.unwatch = watchToken(host, resolveToken, grant.secret, {
      resolved: (authorizer, provisional) => provisional || this.#onResolved(grant, authorizer),
      refused: (error) => void this.#onRefused(grant, error),
      suspended() {},
      unavailable() {},
    })
  }

  async #onRefused(grant: Grant, error: unknown): Promise<void> {
    const isForeign = isUnknownToken(error) && this.refusals.isForeign(grant)
    if (isForeign === false || !(await isForeign)) this.revoke(grant)
  }

  #onResolved(grant: Grant, authorizer: Authorizer): void {
    this.refusals.onAccepted(grant)
    const token = tokenOfAuthorizer(authorizer)
    // ACLs are disabled, or the down policy allows everything. What was known of the token still holds.
    if (token === undefined) {
      grant.expires ??= Number.POSITIVE_INFINITY
      return
    }
    const before = grant.rules
    grant.expires = expiryOf(token)
    grant.rules = rulesOf({ token, authorizer })
    if (before === grant.rules) return
    if (before !== undefined && before !== UNKNOWN_RULES) grant.changedAt = this.#deps.host.now()
    for (const answer of [...grant.answers]) this.#deps.results.authorize(answer, { token, authorizer })
  }
}

function digestOf(secret: string): string {
  return createHash('sha256').update(`last known answers ${secret}`).digest('base64url').slice(0, 22)
}
