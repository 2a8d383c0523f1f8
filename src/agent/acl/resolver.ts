/**
 * Builds a server's token resolver, which resolves a secret from the agent's own tokens, the local state store, or the
 * primary datacenter. A client agent's resolver shares the first part.
 */

import { ignoreError } from '../../base/ignore-error.ts'
import type { Log } from '../../base/logging/log.ts'
import { secretsEqual } from '../../base/logging/secrets.ts'
import { type Compile, makeCompiler } from '../../core/acl/compile.ts'
import { makeAuthorizer, Permissions } from '../../core/acl/permissions.ts'
import { BOOTSTRAP_INDEX_KEY } from '../../core/store/acl/acl.ts'
import { isFirstTokenCopy } from '../../core/store/acl/acl-reads.ts'
import { exactKey } from '../../core/store/engine/tables.ts'
import type { Store } from '../../core/store/store.ts'
import type { Host } from '../../host/host.ts'
import { ANONYMOUS_SECRET, ANONYMOUS_TOKEN_ID, ROOT_SECRETS } from '../../model/acl/acl.ts'
import { SERVER_TOKEN } from '../../model/cluster/system-metadata.ts'
import { ConsulError, ERRORS } from '../../model/errors.ts'
import type { Caller } from '../../model/rpc.ts'
import type { RuntimeConfig } from '../config/runtime.ts'
import { type CatchUp, NewTokens } from './new-tokens.ts'
import type { WatchChanges } from './remote-resolver.ts'
import { type ResolveToken, staticToken, UNRESTRICTED } from './resolved-token.ts'
import type { secondaryResolvers } from './secondary-resolvers.ts'
import { stateResolver } from './state-resolver.ts'

export interface ResolverDeps {
  config: Pick<RuntimeConfig, 'acl' | 'datacenter' | 'primaryDatacenter' | 'nodeName'>
  host: Host
  tokens: { get(kind: 'agent_recovery'): string }
  caller: Pick<Caller, 'call'>
  log: Log
  /**
   * Subscribes to the ACL changes that servers report. Called once, and only if this agent caches tokens that it
   * resolves remotely.
   */
  watchChanges?: WatchChanges | undefined
}

/** Registers a secret for redaction in logs. The anonymous token's secret is public and is not redacted. */
export function redactor({ secrets }: Log): (secret: string) => void {
  return (secret) => {
    if (secret !== ANONYMOUS_SECRET) secrets.hide(secret)
  }
}

export interface ServerResolverDeps extends ResolverDeps {
  store: Store
  /** The secret that this server uses for its internal requests; it never leaves the process. */
  serverSecret: string
  /** Whether the state has all that was committed before this server started. Absent if it is used only then. */
  isCaughtUp?(): boolean
  /** Absent if the state follows no leader. */
  catchUp?: CatchUp
  /** May be undefined only in the primary datacenter. */
  secondaryResolvers: typeof secondaryResolvers | undefined
}

/** Clients discard a token that is not found, and agents cache that answer. After this one they retry. */
const NOT_CAUGHT_UP = `${ERRORS['no-leader'].text}: this server cannot resolve the token until it has caught up with one`

/** Token resolver of a server. */
export function serverResolver(deps: ServerResolverDeps): ResolveToken {
  const { config, host, store } = deps
  const { acl, datacenter, primaryDatacenter } = config
  if (!acl.enabled) return () => UNRESTRICTED
  const compile = makeCompiler(acl.defaultPolicy, (message) => deps.log.warn(message))
  const hide = redactor(deps.log)
  const resolveLocal = stateResolver({ store, datacenter, compile, host, hide })
  const isPrimary = datacenter === primaryDatacenter
  /**
   * A secondary datacenter without token replication ignores its local copies of tokens: they are not deleted when the
   * primary deletes them.
   */
  const storesTokens = isPrimary || acl.tokenReplication
  const remoteDeps = { ...deps, acl, datacenter, sourceDatacenter: primaryDatacenter, compile, hide }
  const secondary = isPrimary ? undefined : deps.secondaryResolvers?.(store, storesTokens, remoteDeps)
  const [remote, resolveUncopied] = [secondary?.remote, secondary?.uncopied]
  /** Until then, the primary resolves all tokens as if they were not replicated. */
  const hasTokens = () => storesTokens && store.read((txn) => txn.tableIndex('acl-tokens')) > 0
  const isServerSecret = (secret: string) =>
    secretsEqual(deps.serverSecret, secret) || secretsEqual(serverManagementToken(store), secret)
  const newTokens = deps.catchUp && new NewTokens(host, deps.catchUp)
  const resolveOther: ResolveToken = (secret) => {
    if (isServerSecret(secret)) return SERVER_ACCESS
    if (remote !== undefined && !hasTokens()) return remote.resolve(secret)
    if (resolveUncopied === undefined || !store.read(isFirstTokenCopy)) return resolveMissing(secret)
    // The copy goes on meanwhile.
    const found = resolveUncopied(secret).then((confirmed) => confirmed ?? resolveLocal(secret))
    return droppable(found.then((resolved) => resolved ?? resolveMissing(secret)))
  }
  const resolveMissing: ResolveToken = (secret) => {
    if (secret === ANONYMOUS_SECRET) return staticToken(compile([], ANONYMOUS_TOKEN_ID))
    if (deps.isCaughtUp?.() === false) throw new ConsulError('no-leader', NOT_CAUGHT_UP)
    const retried = newTokens?.retry(secret, () => resolveLocal(secret))
    if (retried === undefined) throw unknownToken(store)
    return droppable(retried.then((found) => found ?? Promise.reject(unknownToken(store))))
  }
  const resolve: ResolveToken = (secret) => {
    const resolved = storesTokens ? resolveLocal(secret) : undefined
    if (!(resolved instanceof Promise)) return resolved ?? resolveOther(secret)
    return droppable(resolved.then((found) => found ?? resolveOther(secret)))
  }
  const lookupTurns = (secret: string) =>
    remote === undefined || hasTokens() || isServerSecret(secret) ? undefined : remote.lookupTurns(secret)
  return withAgentTokens(deps, resolve, lookupTurns)
}

function droppable<T>(pending: Promise<T>): Promise<T> {
  pending.catch(ignoreError('callers that need a synchronous result drop the promise, and the others get its error'))
  return pending
}

const SERVER_ACCESS = staticToken({ allowed: () => true, all: true, accessor: SERVER_TOKEN })

/**
 * The server management token that the leader created, which Consul servers use for internal requests; "" if there is
 * none.
 */
export function serverManagementToken(store: Store): string {
  return store.read((txn) => txn.get('system-metadata', exactKey(SERVER_TOKEN)))?.Value ?? ''
}

function unknownToken(store: Store): ConsulError {
  const notBootstrapped = store.read((txn) => txn.tableIndex(BOOTSTRAP_INDEX_KEY)) === 0
  if (!notBootstrapped) return new ConsulError('acl-not-found')
  const hint = 'ACL system must be bootstrapped before making any requests that require authorization'
  return new ConsulError('acl-not-found', `${hint}: ACL not found`)
}

/**
 * Resolves the tokens that need no server first, so that a partitioned agent can still be managed with its recovery
 * token.
 */
export function withAgentTokens(
  { config, host, tokens }: ResolverDeps,
  resolveToken: ResolveToken,
  lookupTurns: ResolveToken['lookupTurns'] & {},
): ResolveToken {
  const recovery = staticToken(recoveryAuthorizer(config.nodeName))
  const isRecovery = (secret: string) => secretsEqual(tokens.get('agent_recovery'), secret)
  const duration = host.metrics.sample('acl.ResolveToken')
  function recordWhenSettled(pending: Promise<unknown>, startedAt: number): void {
    const record = () => duration.add(host.now() - startedAt)
    pending.then(record, record)
  }
  const resolve: ResolveToken = (secret) => {
    if (ROOT_SECRETS.has(secret)) throw new ConsulError('refused', 'Cannot resolve root ACL')
    if (secret !== '' && isRecovery(secret)) return recovery
    const startedAt = host.now()
    let found: ReturnType<ResolveToken> | undefined
    try {
      found = resolveToken(secret === '' ? ANONYMOUS_SECRET : secret)
      return found
    } finally {
      if (found instanceof Promise) recordWhenSettled(found, startedAt)
      else duration.add(host.now() - startedAt)
    }
  }
  resolve.lookupTurns = (secret) => (secret === '' || isRecovery(secret) ? undefined : lookupTurns(secret))
  return resolve
}

function recoveryAuthorizer(nodeName: string): ReturnType<Compile> {
  const rules = new Permissions([
    { resource: 'agent', prefix: false, name: nodeName, level: 'write' },
    { resource: 'node', prefix: true, name: '', level: 'read' },
  ])
  return makeAuthorizer(rules, 'deny', `agent-recovery:${nodeName}`)
}
