/**
 * Finds out whether a server's replication token exists and allows what replication needs. It asks the primary, where
 * the token is used: this datacenter's copy of the tokens is stale exactly when the token is at fault.
 */
import type { Millis } from '../../../base/text/units.ts'
import type { Host } from '../../../host/host.ts'
import type { TokenState } from '../../../model/cluster/diagnostics.ts'
import { ConsulError } from '../../../model/errors.ts'
import type { Caller } from '../../../model/rpc.ts'
import { expiryOf, type ResolveToken } from '../../acl/resolved-token.ts'
import type { AgentTokens } from '../../acl/tokens.ts'
import type { RuntimeConfig } from '../../config/runtime.ts'
import { within } from './probes.ts'

export const LOOKUP_MS: Millis = 2_000

export interface ReplicationTokenDeps {
  config: Pick<RuntimeConfig, 'acl' | 'connect' | 'primaryDatacenter'>
  host: Pick<Host, 'now' | 'wake'>
  tokens: Pick<AgentTokens, 'get'>
  resolveToken: ResolveToken
  caller: Pick<Caller, 'call'>
}

export const isNotFound = (error: unknown): boolean => error instanceof ConsulError && error.code === 'acl-not-found'

/** RFC 3339; "" for a token that does not expire. */
export const expirationText = (expires: number): string =>
  Number.isFinite(expires) ? new Date(expires).toISOString() : ''

/** @returns undefined if that datacenter does not know the token */
export async function readTokenIn(caller: Pick<Caller, 'call'>, Datacenter: string, secret: string) {
  try {
    const { Token } = await caller.call('ACL.TokenRead', { Datacenter, TokenID: secret, TokenIDType: 'secret' })
    return Token ?? undefined
  } catch (error) {
    if (isNotFound(error)) return undefined
    throw error
  }
}

export async function examineReplicationToken(deps: ReplicationTokenDeps): Promise<TokenState> {
  const secret = deps.tokens.get('replication')
  const unknown = { Source: 'replication', AccessorID: '', ExpirationTime: '', Lacks: [] }
  const needs = needsOf(deps.config)
  if (secret === '') return { ...unknown, Source: 'anonymous', Status: 'valid', Lacks: needs.map(nameOf) }
  const found = await within(deps.host, lookUp(deps, secret, needs), LOOKUP_MS).catch(() => undefined)
  return { ...unknown, Status: 'unresolved', ...found }
}

interface Need {
  Resource: string
  Access: string
  Segment: string
}

const nameOf = ({ Resource, Access }: Need) => `${Resource}:${Access}`

/** Only `acl:write` reveals the secrets of tokens, and only `operator:write` has an intermediate certificate signed. */
function needsOf({ acl, connect }: ReplicationTokenDeps['config']): Need[] {
  return [
    { Resource: 'acl', Access: acl.tokenReplication ? 'write' : 'read', Segment: '' },
    { Resource: 'operator', Access: connect.enabled ? 'write' : 'read', Segment: '' },
  ]
}

async function lookUp(
  { config, caller, resolveToken }: ReplicationTokenDeps,
  secret: string,
  Requests: Need[],
): Promise<Partial<TokenState>> {
  const Datacenter = config.primaryDatacenter
  const token = await readTokenIn(caller, Datacenter, secret)
  if (token === undefined) {
    const own = await Promise.try(() => resolveToken(secret)).catch(() => undefined)
    return own?.token?.Local ? { Status: 'local', AccessorID: own.token.AccessorID } : { Status: 'not-found' }
  }
  const decisions = await caller.call('ACL.Authorize', { Datacenter, Token: secret, Requests })
  return {
    Status: 'valid',
    AccessorID: token.AccessorID,
    ExpirationTime: expirationText(expiryOf(token)),
    Lacks: decisions.filter(({ Allow }) => !Allow).map(nameOf),
  }
}
