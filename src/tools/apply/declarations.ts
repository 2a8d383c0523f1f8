/**
 * Reads the failovers and replicated prefixes of a cluster, and what a secondary datacenter only has as a copy. An agent
 * without these features has none, so that a set without declarations works there.
 */
import { ApiError, type Consul, type KVReplication, UnsupportedFeatureError } from '../../api/index.ts'
import { messageOf } from '../../base/message-of.ts'
import { mapRequests } from '../../base/requests.ts'
import { errorOfResponse } from '../../cli/response-error.ts'
import type { AgentSelf } from '../../cli/throttle.ts'
import { serverLacking, unsupportedMessage } from '../../core/gossip/feature-support.ts'
import { PRIMARY_TAG } from '../../model/features.ts'
import { isReadOnlyCopy } from '../../model/sites/kv-replication.ts'
import { storedDefinition } from './core/definitions.ts'
import {
  type Change,
  type DeclarationKind,
  type Definition,
  FOLDERS,
  isDeclarationKind,
  type Kind,
  kindOfId,
} from './core/items.ts'
import type { Primary } from './core/primary.ts'
import { type Problem, problemOf } from './core/problems.ts'

interface Agent {
  /** Returns the lists that ACLs have filtered. */
  lenient: Consul
  settings: AgentSelf
  hasAcls: boolean
  /** The one that the command names; "" for the agent's own. */
  datacenter: string
}

const FEATURE_OF = { failover: 'service-failover', 'replicated-prefix': 'kv-replication' } as const

export interface Sites {
  /** Those that the token may see. */
  declarations: Definition[]
  /** Undefined in the primary itself. */
  primary: Primary | undefined
  /** Why a kind cannot be listed. */
  unsupported: Map<Kind, string>
}

export async function readSites(agent: Agent, kinds: readonly Kind[]): Promise<Sites> {
  const { lenient } = agent
  const unsupported = new Map<Kind, string>()
  const noneFor = (kind: DeclarationKind) => (error: unknown) => {
    if (!isUnavailable(error)) throw error
    unsupported.set(kind, error instanceof ApiError ? error.body.trim() || messageOf(error) : messageOf(error))
    return []
  }
  const wantsPrefixes = kinds.includes('replicated-prefix')
  const failovers = kinds.includes('failover') ? await listFailovers(lenient).catch(noneFor('failover')) : []
  const replications =
    wantsPrefixes || kinds.includes('key')
      ? await lenient.kvReplication.list().then(({ value }) => value, noneFor('replicated-prefix'))
      : []
  const copies = replications.filter(isReadOnlyCopy)
  const hasDeclarations = kinds.some((kind) => isDeclarationKind(kind) && !unsupported.has(kind))
  const name = copies[0]?.Source ?? (hasDeclarations ? await otherPrimary(agent) : undefined)
  return {
    declarations: [...failovers, ...(wantsPrefixes ? replications.map(prefixDefinition) : [])],
    primary: name === undefined ? undefined : { name, prefixes: copies.map(({ Prefix }) => Prefix) },
    unsupported,
  }
}

/** Also true for a served snapshot, and where the endpoint is blocked. */
function isUnavailable(error: unknown): boolean {
  if (error instanceof UnsupportedFeatureError || lacksMethod(error)) return true
  return error instanceof ApiError && [403, 404, 501].includes(error.status)
}

const lacksMethod = (error: unknown) => errorOfResponse(error)?.kind === 'unknown-method'

/** With ACLs, the servers tell any caller. A client agent's own setting may be missing, but its servers announce theirs. */
export async function otherPrimary({ lenient, hasAcls, settings, datacenter }: Agent): Promise<string | undefined> {
  if (hasAcls) return (await lenient.acl.replication()).SourceDatacenter || undefined
  const { PrimaryDatacenter, Datacenter, Server } = settings.Config ?? {}
  let named = PrimaryDatacenter
  // The list of members may be long, so only a federation reads it.
  if (!Server && named === Datacenter && (await lenient.catalog.datacenters()).length > 1)
    named = (await lenient.agent.members()).find(({ Tags }) => Tags[PRIMARY_TAG])?.Tags[PRIMARY_TAG] ?? named
  return named && named !== (datacenter || Datacenter) ? String(named) : undefined
}

async function listFailovers({ failover }: Consul, service?: string): Promise<Definition[]> {
  const { value } = await failover.list({ consistent: true, ...(service && { service }) })
  return value.map(({ Service, Datacenters, Nearest, Tags }) =>
    storedDefinition('failover', { Service, Datacenters, Nearest, Tags }),
  )
}

const prefixDefinition = ({ Prefix }: KVReplication) => storedDefinition('replicated-prefix', { Prefix })

/** Reads the current version of one declaration. */
export async function readDeclaration(consul: Consul, { kind, name }: Definition): Promise<Definition | undefined> {
  if (kind === 'failover') return (await listFailovers(consul, name))[0]
  const found = (await consul.kvReplication.list()).value.find(({ Prefix }) => Prefix === name)
  return found && prefixDefinition(found)
}

/** @returns the permission without which the list would lack this declaration, if the token lacks it */
export async function missingToSee({ acl }: Consul, kind: DeclarationKind, name: string): Promise<string | undefined> {
  const sufficient =
    kind === 'failover'
      ? [{ Resource: 'service', Segment: name }]
      : [{ Resource: 'operator' }, { Resource: 'key', Segment: name }]
  const decisions = await acl.authorize(sufficient.map((each) => ({ ...each, Access: 'read' })))
  return decisions.some(({ Allow }) => Allow) ? undefined : `${sufficient[0]!.Resource}:read`
}

/** Declarations that cannot be listed would look deleted, so that the set would lose them and never prune them. */
export function unlistedProblems(unsupported: ReadonlyMap<Kind, string>, members: ReadonlySet<string>): Problem[] {
  const kinds = new Set(Array.from(members, kindOfId))
  const remedy = 'Use an agent that has them, or release them from the set with -forget'
  return [...unsupported].flatMap(([kind, reason]) =>
    kinds.has(kind) ? { message: `cannot read the set's ${FOLDERS[kind]}: ${reason}. ${remedy}` } : [],
  )
}

/** The servers refuse a declaration while one of them, in any datacenter, lacks its feature. */
export async function featureProblems(
  { lenient }: Agent,
  unsupported: ReadonlyMap<Kind, string> | undefined,
  changes: readonly Change[],
): Promise<Problem[]> {
  const problems: Problem[] = []
  for (const kind of Object.keys(FEATURE_OF) as DeclarationKind[]) {
    const first = changes.find(({ after }) => after?.kind === kind)?.after
    const reason = first && (unsupported?.get(kind) ?? (await lackingServer(lenient, kind)))
    if (reason) problems.push(problemOf(first, `cannot be declared: ${reason}`))
  }
  return problems
}

/** Only a server has WAN members, and ACLs may hide them. Then the leader of each datacenter is asked instead. */
async function lackingServer(consul: Consul, kind: DeclarationKind): Promise<string | undefined> {
  const feature = FEATURE_OF[kind]
  const membersOf = (wan: boolean) =>
    consul.agent.members({ wan }).catch((error: unknown) => {
      if (error instanceof ApiError) return []
      throw error
    })
  const [lan, wan] = await Promise.all([membersOf(false), membersOf(true)])
  const server = serverLacking([...lan, ...wan], feature)
  if (server !== undefined) return unsupportedMessage(feature, server)
  const unseen = (await consul.catalog.datacenters()).filter((name) => !wan.some(({ Tags }) => Tags.dc === name))
  // A datacenter that cannot be reached does not keep anything from being declared.
  const lacking = await mapRequests(unseen, (datacenter) =>
    consul.kvReplication.list({ datacenter }).then(() => false, lacksMethod),
  )
  const datacenter = unseen[lacking.indexOf(true)]
  return datacenter && `in the datacenter ${datacenter}, ${unsupportedMessage(feature, undefined)}`
}
