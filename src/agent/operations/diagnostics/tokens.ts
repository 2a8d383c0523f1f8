/** Finds out whether an agent's own tokens, and those of its services, exist and allow what they are used for. */
import type { Authorizer } from '../../../core/acl/authorizer.ts'
import type { Host } from '../../../host/host.ts'
import type { AgentReport, DeniedService, TokenState } from '../../../model/cluster/diagnostics.ts'
import type { Caller } from '../../../model/rpc.ts'
import type { LocalService } from '../../../serve/backend.ts'
import { expiryOf, isDownPolicy, type ResolveToken } from '../../acl/resolved-token.ts'
import type { AgentTokens } from '../../acl/tokens.ts'
import type { TokenKind } from '../../config/blocks/acl.ts'
import type { RuntimeConfig } from '../../config/runtime.ts'
import { within } from './probes.ts'
import { examineReplicationToken, expirationText, isNotFound, LOOKUP_MS, readTokenIn } from './replication-token.ts'

/** The services of one agent that are examined, and those that are reported. */
const SERVICES_MAX = 1_000
const DENIED_SERVICES_MAX = 20

export interface TokensDeps {
  config: RuntimeConfig
  host: Pick<Host, 'now' | 'wake'>
  tokens: Pick<AgentTokens, 'get'>
  resolveToken: ResolveToken
  caller: Pick<Caller, 'call'>
  services(): LocalService[]
}

/** One examination. */
interface Examining extends TokensDeps {
  /** Whether the primary datacenter has a token that this one lacks. */
  isInPrimary(secret: string): Promise<boolean>
}

type TokenFacts = Pick<AgentReport, 'Tokens' | 'IsDefaultTokenPrivileged' | 'DeniedServices'>
/** @returns the permissions that are missing */
type Needs = (can: Authorizer, secret: string) => string[] | Promise<string[]>

export const NO_TOKENS: TokenFacts = { Tokens: {}, IsDefaultTokenPrivileged: false, DeniedServices: [] }

/** @param viewer only the services that it may read are reported */
export async function examineTokens(given: TokensDeps, viewer: Authorizer): Promise<TokenFacts> {
  const deps = { ...given, isInPrimary: primaryLookup(given) }
  const { acl, nodeName, server, datacenter, primaryDatacenter } = deps.config
  if (!acl.enabled) return NO_TOKENS
  const replicates = server && datacenter !== primaryDatacenter
  const [agent, dns, replication, byDefault, DeniedServices] = await Promise.all([
    stateOf(deps, ['agent', 'default'], (can) => unless(can.allowed('node', 'write', nodeName), 'node:write')),
    stateOf(deps, ['dns', 'default'], (can, secret) => missingForDns(deps, can, secret)),
    replicates ? examineReplicationToken(deps) : undefined,
    stateOf(deps, ['default'], (can) => unless(can.allowed('acl', 'write', ''), 'acl:write')),
    deniedServices(deps, viewer),
  ])
  return {
    Tokens: { agent, dns, ...(replication && { replication }) },
    IsDefaultTokenPrivileged: byDefault.Status === 'valid' && byDefault.Lacks.length === 0,
    DeniedServices,
  }
}

/** Asks once for each secret. A client agent need not know its primary, so the leader is asked for that. */
function primaryLookup({ config, host, caller }: TokensDeps): Examining['isInPrimary'] {
  const asked = new Map<string, Promise<boolean>>()
  let status: Promise<{ SourceDatacenter: string }> | undefined
  async function ask(secret: string): Promise<boolean> {
    status ??= caller.call('ACL.ReplicationStatus', { Datacenter: config.datacenter })
    const { SourceDatacenter: primary } = await status
    return primary !== '' && (await readTokenIn(caller, primary, secret))?.Local === false
  }
  return (secret) => asked.getOrInsertComputed(secret, () => within(host, ask(secret), LOOKUP_MS).catch(() => false))
}

const unless = (isAllowed: boolean, permission: string): string[] => (isAllowed ? [] : [permission])

/** A DNS token may be limited to some names on purpose, so it lacks a permission only if it sees nothing at all. */
async function missingForDns({ config, host, caller }: TokensDeps, can: Authorizer, Token: string): Promise<string[]> {
  const args = { Datacenter: config.datacenter, Token, AllowStale: true }
  const unlessUnknown = (seesAny: Promise<boolean>) => within(host, seesAny, LOOKUP_MS).catch(() => true)
  const [seesServices, seesNodes] = await Promise.all([
    can.allowed('service', 'read', 'consul') ||
      unlessUnknown(
        caller.call('Catalog.ListServices', args).then(({ Services }) => Object.keys(Services ?? {}).length > 0),
      ),
    can.allowed('node', 'read', config.nodeName) ||
      unlessUnknown(caller.call('Catalog.ListNodes', args).then(({ Nodes }) => (Nodes ?? []).length > 0)),
  ])
  return [...unless(seesServices, 'service:read'), ...unless(seesNodes, 'node:read')]
}

async function deniedServices(deps: Examining, viewer: Authorizer): Promise<DeniedService[]> {
  const visible = deps.services().filter(({ service }) => viewer.allowed('service', 'read', service.Service))
  const all = await Promise.all(
    visible.slice(0, SERVICES_MAX).map(async ({ service: { ID, Service }, token, configured }) => {
      const kinds: TokenKind[] = configured ? ['config_file_service_registration', 'default'] : ['default']
      const needs: Needs = (can) => unless(can.allowed('service', 'write', Service), 'service:write')
      return { ID, Service, IsConfigured: configured === true, Token: await stateOf(deps, kinds, needs, token) }
    }),
  )
  return all.filter(({ Token }) => Token.Status === 'not-found' || Token.Lacks.length > 0).slice(0, DENIED_SERVICES_MAX)
}

/** @param kinds the agent's tokens in order of precedence. @param own a service's own token, which goes before them */
async function stateOf(deps: Examining, kinds: readonly TokenKind[], needs: Needs, own = ''): Promise<TokenState> {
  const { host, tokens, resolveToken } = deps
  const kind = kinds.find((each) => tokens.get(each) !== '')
  const secret = own || (kind === undefined ? '' : tokens.get(kind))
  const unknown = {
    Source: own === '' ? (kind ?? 'anonymous') : 'service',
    AccessorID: '',
    ExpirationTime: '',
    Lacks: [],
  }
  try {
    const resolved = await within(host, Promise.resolve(resolveToken(secret)), LOOKUP_MS)
    if (isDownPolicy(resolved)) return { ...unknown, Status: 'unresolved' }
    const { authorizer, token } = resolved
    const expires = token === undefined ? Number.POSITIVE_INFINITY : expiryOf(token)
    return {
      ...unknown,
      Status: 'valid',
      AccessorID: authorizer.accessor ?? '',
      ExpirationTime: expirationText(expires),
      Lacks: await needs(authorizer, secret),
    }
  } catch (error) {
    // A token that has not been replicated is not at fault.
    const isUnknown = isNotFound(error) && !(await deps.isInPrimary(secret))
    return { ...unknown, Status: isUnknown ? 'not-found' : 'unresolved' }
  }
}
