/**
 * Rights as servers tell them, for agents that hold no tokens themselves. A result is cached until its TTL runs out or
 * a server reports a change (dispatch/acl-watcher.ts); while no server answers, the down policy applies. Source: Consul's agent/consul/acl.go.
 */
import type { Log } from '../../base/log.ts'
import { messageOf } from '../../base/message-of.ts'
import type { Instant, Millis, WallMs } from '../../base/units.ts'
import { type Authorizer, allowAll } from '../../core/acl/authorizer.ts'
import type { Compile } from '../../core/acl/compile.ts'
import { policiesOf } from '../../core/acl/grants.ts'
import type { Cancel, Host } from '../../host/host.ts'
import type { AclPolicy, AclRole, AclToken } from '../../model/acl.ts'
import type { AclChanges } from '../../model/acl-methods.ts'
import { ConsulError } from '../../model/errors.ts'
import type { Caller } from '../../model/rpc.ts'
import type { AclConfig } from '../config/acl.ts'
import { changeDigest } from './change-feed.ts'
import { expiryOf, type FindRights, onExpiry, PassingRights, type Rights, UNRESTRICTED } from './rights.ts'
import { type CacheEntry, TtlCache } from './ttl-cache.ts'

/** So many tokens are remembered, and as many policies and roles. */
const REMEMBERED_MAX = 10_240
/** When servers say that access control is off there, a client agent does not ask them for so long. */
const DISABLED_MS: Millis = 30_000
/** A token may change between the questions for it and for what it has. */
const TRIES_MAX = 5
/** For those who wait for news of a token, it is asked for at most so often. */
const LOOK_MS_MIN: Millis = 1_000
/** For this long after a row has changed it is read from the leader: a follower may still have the old one. */
const FOLLOWER_LAG_MS: Millis = 10_000

/** Subscribes to the ACL changes that servers report. */
export type WatchChanges = (onChanges: (changes: AclChanges) => void) => void

export interface RemoteRightsParts {
  acl: Pick<AclConfig, 'downPolicy' | 'defaultPolicy' | 'tokenTtl' | 'policyTtl' | 'roleTtl'>
  datacenter: string
  /** Whose servers are asked. */
  askedDatacenter: string
  compile: Compile
  caller: Pick<Caller, 'call'>
  host: Pick<Host, 'now' | 'date' | 'wake' | 'metrics'>
  log: Log
  /** Called with each secret that a token is found for. */
  hide(secret: string): void
  /** What a server knows itself of policies and roles. A client agent knows nothing. */
  known?: KnownHere
  watchChanges?: WatchChanges | undefined
}

export interface KnownHere {
  policy(id: string): AclPolicy | undefined
  role(id: string): AclRole | undefined
  /** Called whenever one of them has changed. */
  onChange(run: () => void): void
}

interface Remembered {
  rights: PassingRights
  /** Until then nobody is asked. */
  until: Instant
  expires: WallMs
  /** Digests of the token, its roles and its policies. */
  sources: readonly string[]
  /** One of them is known to have changed: not even `async-cache` answers from this entry. */
  outdated: boolean
}

/** What servers told of a secret, and how long it counts. */
interface Told {
  token: AclToken
  can: Authorizer
  until: Instant
  sources: string[]
}

/** One attempt to resolve a token. */
interface Attempt {
  fromLeader: boolean
  /** `generation` at its start. */
  generation: number
}

export function remoteRights(parts: RemoteRightsParts): FindRights {
  const { acl, datacenter, askedDatacenter: Datacenter, compile, caller, host, log, hide, known } = parts
  const remembered = new Map<string, Remembered>()
  const tokens = new TtlCache<{ token: AclToken; digest: string }>(host, REMEMBERED_MAX)
  /** By digest, like `roles`. */
  const policies = new TtlCache<AclPolicy | undefined>(host, REMEMBERED_MAX)
  const roles = new TtlCache<AclRole | undefined>(host, REMEMBERED_MAX)
  /** Counts the reports of changes. */
  let generation = 0
  let resetGeneration = 0
  /** The generation in which each recently changed row was reported, by digest. */
  const recentChanges = new TtlCache<number>(host, REMEMBERED_MAX)
  const asking = new Map<string, Promise<Rights>>()
  const hits = host.metrics.counter('acl.token.cache_hit')
  const misses = host.metrics.counter('acl.token.cache_miss')
  const took = host.metrics.sample('acl.ResolveToken')
  let disabledUntil: Instant = 0

  /** Whether the attempt may have read the row as it was before a reported change. */
  function maybeStale(digest: string, attempt: Attempt): boolean {
    if (resetGeneration > attempt.generation) return true
    const changed = recentChanges.get(digest)?.value
    return changed !== undefined && (!attempt.fromLeader || changed > attempt.generation)
  }

  async function tokenOf(secret: string, attempt: Attempt): Promise<CacheEntry<{ token: AclToken; digest: string }>> {
    const recent = tokens.get(secret)
    if (recent !== undefined) return recent
    const asked = { Datacenter, TokenID: secret, TokenIDType: 'secret', Token: secret } as const
    const { Token, SourceDatacenter } = await caller.call('ACL.TokenRead', {
      ...asked,
      AllowStale: !attempt.fromLeader,
    })
    if (Token === null) throw new ConsulError('acl-not-found')
    if (Token.Local && SourceDatacenter !== datacenter) throw new ForeignToken(SourceDatacenter)
    const digest = changeDigest(Token.AccessorID)
    return tokens.set(secret, { token: Token, digest }, maybeStale(digest, attempt) ? 0 : acl.tokenTtl)
  }

  /** Those that nothing recent is known of are asked for together. */
  async function rows<Row extends { ID: string }>(
    ids: readonly string[],
    attempt: Attempt,
    recent: TtlCache<Row | undefined>,
    ttl: Millis,
    own: ((id: string) => Row | undefined) | undefined,
    ask: (ids: string[]) => Promise<Row[] | null>,
  ): Promise<{ all: Map<string, Row>; until: Instant }> {
    const all = new Map<string, Row>()
    const missing: string[] = []
    let until = Number.POSITIVE_INFINITY
    const take = (id: string, row: Row | undefined, end: Instant) => {
      if (row !== undefined) all.set(id, row)
      until = Math.min(until, end)
    }
    for (const id of new Set(ids)) {
      const mine = own?.(id)
      const entry = mine === undefined ? recent.get(changeDigest(id)) : undefined
      if (mine !== undefined) all.set(id, mine)
      else if (entry !== undefined) take(id, entry.value, entry.until)
      else missing.push(id)
    }
    if (missing.length > 0) {
      const told = new Map((await ask(missing))?.map((row) => [row.ID, row]))
      for (const id of missing) {
        const digest = changeDigest(id)
        take(id, told.get(id), recent.set(digest, told.get(id), maybeStale(digest, attempt) ? 0 : ttl).until)
      }
    }
    return { all, until }
  }

  /** Any server answers first; the leader only where that answer may predate a reported change. */
  async function resolve(secret: string): Promise<Rights> {
    for (let tries = 1, fromLeader = false; ; tries++) {
      const attempt: Attempt = { fromLeader, generation }
      const told = await ask(secret, attempt)
      if (!told.sources.some((digest) => maybeStale(digest, attempt))) return remember(secret, told)
      if (tries === TRIES_MAX) return remember(secret, { ...told, until: 0 })
      fromLeader = told.sources.some((digest) => recentChanges.get(digest) !== undefined)
    }
  }

  async function ask(secret: string, attempt: Attempt): Promise<Told> {
    const from = { Datacenter, Token: secret, AllowStale: !attempt.fromLeader }
    for (let tries = 1; ; tries++) {
      const { value, until } = await tokenOf(secret, attempt)
      const { token, digest } = value
      if (host.date() >= expiryOf(token)) throw new ConsulError('acl-not-found')
      try {
        const roleIds = (token.Roles ?? []).map(({ ID }) => ID)
        const role = await rows(roleIds, attempt, roles, acl.roleTtl, known?.role, async (RoleIDs) => {
          return (await caller.call('ACL.RoleResolve', { ...from, RoleIDs })).Roles
        })
        const links = [token, ...role.all.values()].flatMap(({ Policies }) => Policies ?? [])
        const policyIds = links.map(({ ID }) => ID)
        const policy = await rows(policyIds, attempt, policies, acl.policyTtl, known?.policy, async (PolicyIDs) => {
          return (await caller.call('ACL.PolicyResolve', { ...from, PolicyIDs })).Policies
        })
        const directory = { policy: (id: string) => policy.all.get(id), role: (id: string) => role.all.get(id) }
        const can = compile(policiesOf(token, directory, datacenter), token.AccessorID)
        const sources = [digest, ...[...roleIds, ...policyIds].map(changeDigest)]
        return { token, can, until: Math.min(until, role.until, policy.until), sources }
      } catch (error) {
        if (isCode(error, 'acl-not-found') || isCode(error, 'permission-denied')) tokens.delete(secret)
        if (!isCode(error, 'permission-denied') || tries === TRIES_MAX) throw error
      }
    }
  }

  /** What was known stays the same object while it holds: whoever waits for its end goes on waiting. */
  function remember(secret: string, { token, can, until, sources }: Told): Rights {
    const before = remembered.get(secret)
    if (before !== undefined && isSame(before.rights, token, can)) {
      Object.assign(before, { until, sources, outdated: false })
      return before.rights
    }
    const expires = expiryOf(token)
    const rights = new PassingRights(can, token, whileWatched(secret, expires))
    remembered.delete(secret)
    remembered.set(secret, { rights, until, expires, sources, outdated: false })
    if (remembered.size > REMEMBERED_MAX) forget(remembered.keys().next().value!)
    before?.rights.end()
    return rights
  }

  function forget(secret: string): void {
    const before = remembered.get(secret)
    remembered.delete(secret)
    before?.rights.end()
  }

  /** Asks again for as long as somebody waits for news of the token. */
  function whileWatched(secret: string, expires: WallMs): (watched: boolean) => void {
    let cancel: Cancel | undefined
    let cancelExpiry: Cancel | undefined
    const plan = () => {
      cancel = host.wake(Math.max(remembered.get(secret)?.until ?? 0, host.now() + LOOK_MS_MIN), () => {
        const go = () => cancel !== undefined && plan()
        renewOnce(secret).then(go, go)
      })
    }
    return (watched) => {
      cancel?.()
      cancelExpiry?.()
      cancel = undefined
      if (!watched) return
      plan()
      cancelExpiry = onExpiry(host, expires, () => forget(secret))
    }
  }

  async function renew(secret: string): Promise<Rights> {
    const began = host.now()
    try {
      const rights = await resolve(secret)
      took.add(host.now() - began)
      hide(secret)
      return rights
    } catch (error) {
      if (isCode(error, 'acl-disabled') && known === undefined) {
        log.debug('ACLs disabled on servers, will retry', { retry_interval: `${DISABLED_MS / 1000}s` })
        disabledUntil = host.now() + DISABLED_MS
        return UNRESTRICTED
      }
      if (isCode(error, 'acl-not-found') || isCode(error, 'permission-denied')) {
        forget(secret)
        throw error
      }
      log.error('Error resolving token', { error: messageOf(error) })
      const before = remembered.get(secret)
      const goesOn = acl.downPolicy === 'extend-cache' || acl.downPolicy === 'async-cache'
      if (before !== undefined && goesOn && !(error instanceof ForeignToken)) {
        if (host.date() >= before.expires) {
          forget(secret)
          throw new ConsulError('acl-not-found')
        }
        before.until = host.now() + acl.tokenTtl
        before.outdated = false
        return before.rights
      }
      forget(secret)
      return unresolved(error instanceof ForeignToken)
    }
  }

  /** Who waits with these looks again soon. @param foreign it is known that the token does not count here */
  function unresolved(foreign: boolean): Rights {
    let can = compile([], DOWN)
    if (acl.downPolicy === 'deny') can = DENY_ALL
    else if (acl.downPolicy === 'allow' && !foreign) can = allowAll
    let cancel: Cancel | undefined
    const rights: PassingRights = new PassingRights(can, undefined, (watched) => {
      cancel?.()
      cancel = watched ? host.wake(host.now() + Math.max(acl.tokenTtl, LOOK_MS_MIN), () => rights.end()) : undefined
    })
    return rights
  }

  /** All who ask at the same time are answered together. */
  function renewOnce(secret: string): Promise<Rights> {
    let answer = asking.get(secret)
    if (answer === undefined) {
      answer = renew(secret).finally(() => asking.delete(secret))
      asking.set(secret, answer)
    }
    return answer
  }

  function expire(secret: string, entry: Remembered): void {
    entry.until = 0
    if (entry.rights.watched) renewOnce(secret).catch(() => {})
  }

  known?.onChange(() => {
    for (const [secret, entry] of remembered) expire(secret, entry)
  })

  parts.watchChanges?.(({ Reset, Changed }) => {
    generation += 1
    if (Reset) {
      resetGeneration = generation
      for (const cache of [tokens, policies, roles]) cache.deleteIf(() => true)
      for (const [secret, entry] of remembered) expire(secret, entry)
      return
    }
    const changed = new Set(Changed)
    for (const digest of changed) {
      recentChanges.set(digest, generation, FOLLOWER_LAG_MS)
      policies.delete(digest)
      roles.delete(digest)
    }
    tokens.deleteIf(({ digest }) => changed.has(digest))
    for (const [secret, entry] of remembered) {
      if (!entry.sources.some((digest) => changed.has(digest))) continue
      entry.outdated = true
      // A changed token is resolved now even if idle, so that `extend-cache` cannot revive a deleted one in a later outage.
      if (changed.has(entry.sources[0]!)) renewOnce(secret).catch(() => {})
      expire(secret, entry)
    }
  })

  return (secret) => {
    if (host.now() < disabledUntil) return UNRESTRICTED
    const before = remembered.get(secret)
    const holds = before !== undefined && host.date() < before.expires
    if (holds && host.now() < before.until) {
      hits.add(1)
      return before.rights
    }
    misses.add(1)
    const answer = renewOnce(secret)
    if (!holds || before.outdated || acl.downPolicy !== 'async-cache') return answer
    answer.catch(() => {})
    return before.rights
  }
}

/** Stands in refusals where it could not be learnt whose token it is. */
const DOWN = 'primary-dc-down'
const DENY_ALL: Authorizer = { allowed: () => false, all: false, accessor: DOWN }

/** One that counts only where it was made. */
class ForeignToken extends Error {
  constructor(datacenter: string) {
    super(`Permission denied: This is a local token in datacenter "${datacenter}"`)
  }
}

function isCode(error: unknown, code: ConsulError['code']): boolean {
  return error instanceof ConsulError && error.code === code
}

function isSame({ can, token: before }: Rights, token: AclToken, now: Authorizer): boolean {
  return can.rules === now.rules && before?.AccessorID === token.AccessorID && before.ModifyIndex === token.ModifyIndex
}
