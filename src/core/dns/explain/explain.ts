/**
 * Explains the answer to a DNS name. The resolver runs twice: as it does for a client, and with the caller's token. Its
 * choices are then compared with all instances that the caller may read, so no rule of the resolver is repeated here.
 */

import { NANOS_PER_MS } from '../../../base/text/units.ts'
import { isAuthenticated } from '../../../model/acl/acl.ts'
import type { DnsExplainedType, DnsExplanation, DnsLookup, DnsProblem } from '../../../model/catalog/dns-explanation.ts'
import { ConsulError, type ErrorCode } from '../../../model/errors.ts'
import { toFqdn } from '../answer.ts'
import { CLASS_IN, rcodeText, TYPE, UDP_SIZE_DEFAULT } from '../message.ts'
import { type Form, isEncodable, parseForm, scopeOf, withLocality } from '../name.ts'
import { resolve } from '../resolve.ts'
import { healthArgs } from '../service.ts'
import type { Answer, Query } from '../task.ts'
import { type Catalog, groupInstances, groupNode } from './reasons.ts'
import { callRpc, type Explaining, type Scene } from './scene.ts'
import { similarDatacenter, similarForm, similarTarget, tagsOf } from './similar.ts'

/** These reach the resolver as escapes, so that a name that has one matches nothing. */
const ESCAPED = /[^!-~]|[()";@\\]/
/** The age from which `dns.stale_queries` counts a reply too. */
const STALE_MS_MIN = 5_000

const ERROR_PROBLEMS: Partial<Record<ErrorCode, DnsProblem>> = {
  'no-path-to-datacenter': 'unknown-datacenter',
  'acl-not-found': 'unknown-token',
  'permission-denied': 'permission-denied',
  'query-not-found': 'not-found',
}

/** @param type by default PTR for a reverse name, SRV for a name in the form of RFC 2782, and A for others */
export function* explain(name: string, scene: Scene, type?: DnsExplainedType): Explaining<DnsExplanation> {
  const { zone, agent: Agent } = scene
  const Name = toFqdn(name)
  const isExpressible = isEncodable(Name) && !ESCAPED.test(Name)
  const scope = scopeOf(Name.toLowerCase(), zone.domain, zone.altDomain)
  const forwardType = name.startsWith('_') ? 'SRV' : 'A'
  const Type = type ?? (scope.kind === 'reverse' ? 'PTR' : forwardType)
  const form = isExpressible && scope.kind === 'domain' ? parseForm(scope.below, TYPE[Type]) : undefined
  const found: DnsExplanation = { Name, Type, Lookup: lookupOf(form, scene), Agent, Groups: [], MissingPermissions: [] }
  if (!isExpressible) return { ...found, Problem: 'inexpressible-name' }
  if (scope.kind === 'elsewhere') return { ...found, Problem: 'outside-domain', ...similarForm(found) }
  if (form?.kind === 'invalid' || form?.kind === 'branch') {
    return { ...found, Problem: 'invalid-name', ...similarForm(found) }
  }

  const question = { name: Name, type: TYPE[Type], class: CLASS_IN }
  const query: Query = { question, network: 'tcp', udpSize: UDP_SIZE_DEFAULT, ednsBytes: 0 }
  const answer = (yield { method: 'Resolve', query }) as Answer
  yield
  if (answer.error !== undefined) {
    found.Problem = ERROR_PROBLEMS[answer.error.code] ?? 'lookup-failed'
    found.Error = answer.error.message
  }
  const meta = answer.source?.meta
  const AgeMs = Math.round((meta?.LastContact ?? 0) / NANOS_PER_MS)
  if (answer.stale || meta?.KnownLeader === false || AgeMs > STALE_MS_MIN) {
    found.Stale = { LastKnown: answer.stale === true, AgeMs }
  }
  // Further reads would only wait for the same servers.
  if (found.Problem === 'lookup-failed') return found
  try {
    if (found.Problem === 'unknown-datacenter') return { ...found, ...(yield* similarDatacenter(found)) }
    return yield* compare(found, query, answer, scene)
  } catch (error) {
    if (!(error instanceof ConsulError)) throw error
    return { ...found, CatalogError: error.message }
  }
}

/** Adds the instances, and what follows from them, to `found`. */
function* compare(found: DnsExplanation, query: Query, answer: Answer, scene: Scene): Explaining<DnsExplanation> {
  const { caller, dns, zone } = scene
  const { Kind, Target, Datacenter, Peer } = found.Lookup
  const catalog = answer.stale ? undefined : yield* readCatalog(found, query, scene)
  const source = catalog?.source ?? answer.source
  const resource = Kind === 'node' ? 'node' : 'service'
  const name = Kind === 'query' ? source?.name : Target
  found.Groups =
    Kind === 'node' ? groupNode(answer, catalog, scene) : yield* groupInstances(found, answer, catalog, scene)

  // Policies may differ between datacenters, whose servers report what they hide only to a caller with a token.
  const isLocal = Datacenter === zone.datacenter && Peer === ''
  const isFiltered = catalog?.source?.meta.ResultsFilteredByACLs === true
  const mayBeFiltered = isFiltered || (dns !== undefined && !isLocal && !isAuthenticated(caller.secret))
  const mayReadName = name === undefined || (name === '' ? caller.readsAll(resource) : caller.mayRead(resource, name))
  if (!mayReadName) found.MissingPermissions.push(`${resource}:read`)
  else if (hasFailedOver(found, answer.source)) found.FailedOverTo = answer.source!.datacenter
  if (resource === 'service' && !caller.readsAll('node')) found.MissingPermissions.push('node:read')
  if (found.MissingPermissions.length === 0 && mayBeFiltered) found.MissingPermissions.push('service:read', 'node:read')
  const seesAll = found.MissingPermissions.length === 0
  if (Kind === 'query' && catalog?.source !== undefined && catalog.definition === undefined) {
    found.MissingPermissions.push('query:read')
  }
  if (seesAll && caller.readsAll('service') && caller.readsAll('node')) {
    const overUdp = (yield { method: 'Resolve', query: { ...query, network: 'udp' } }) as Answer
    found.Answer = { Code: rcodeText(answer.flags), Records: answer.answers.length, UdpRecords: overUdp.answers.length }
  }

  const hasNoMatch = found.Groups.every(({ Reason }) => Reason === 'tag')
  if (!hasNoMatch || catalog === undefined) return found
  if (found.Groups.length === 0) {
    // Other names have no instances, so only their answer tells.
    const isMissing = source === undefined ? found.Answer?.Records === 0 : seesAll
    if (isMissing) found.Problem ??= 'not-found'
    else if (!seesAll && name && dns?.mayRead(resource, name) === false) found.Problem ??= 'permission-denied'
  }
  if (found.Groups.length > 0) found.Tags = yield* tagsOf(catalog)
  return { ...found, ...(yield* similarTarget(found, catalog, scene)) }
}

/** What the lookup finds with the caller's token, and all instances of its service. */
function* readCatalog(found: DnsExplanation, query: Query, scene: Scene): Explaining<Catalog | undefined> {
  const { Kind, Target, Datacenter } = found.Lookup
  if (Kind === 'other' || Kind === 'virtual') return { source: undefined, all: [], datacenter: Datacenter }
  const Token = scene.caller.secret
  // Stale reads work without a leader.
  const zone = { ...scene.zone, token: Token, allowStale: true, hasRecursors: false }
  // Over UDP the resolver builds only a few records, but also reads only a part of a prepared query's result.
  const resolution = resolve({ ...query, network: Kind === 'query' ? 'tcp' : 'udp' }, zone, scene.env)
  const { source, error } = yield* resolution as unknown as Explaining<Answer>
  if (error !== undefined && error.code !== 'query-not-found') {
    found.CatalogError = error.message
    return undefined
  }
  if (source?.resource !== 'service') return { source, all: [], datacenter: Datacenter }
  const isElsewhere = hasFailedOver(found, source)
  if (Kind !== 'query' && !source.filter.tag && !isElsewhere)
    return { source, all: source.instances, datacenter: source.datacenter }

  const definition = Kind === 'query' ? yield* readDefinition(Target, Datacenter, zone) : undefined
  // After a failover, the instances of the name's own datacenter tell why it failed over.
  const datacenter = isElsewhere || (Kind === 'query' && !definition?.Peer) ? Datacenter : source.datacenter
  const args = healthArgs(zone, source.name, { connect: definition?.Connect === true }, datacenter)
  return { source, definition, datacenter, all: (yield* callRpc('Health.ServiceNodes', args)).Nodes ?? [] }
}

function hasFailedOver({ Lookup }: DnsExplanation, source: Answer['source']): boolean {
  return (
    Lookup.Kind === 'service' && Lookup.Peer === '' && source !== undefined && source.datacenter !== Lookup.Datacenter
  )
}

function* readDefinition(name: string, Datacenter: string, zone: Scene['zone']): Explaining<Catalog['definition']> {
  const Agent = { Datacenter: zone.datacenter, Node: zone.nodeName, Segment: '' }
  try {
    const args = { QueryIDOrName: name, Datacenter, Agent, Token: zone.token, AllowStale: true }
    return (yield* callRpc('PreparedQuery.Explain', args)).Query.Service
  } catch (error) {
    if (error instanceof ConsulError && error.code === 'permission-denied') return undefined
    throw error
  }
}

function lookupOf(form: Form | undefined, { zone }: Scene): DnsLookup {
  const lookup = { Kind: 'other', Target: '', Tag: '', Port: '', Datacenter: zone.datacenter, Peer: '' }
  if (form?.kind === 'virtual') return { ...lookup, Kind: form.kind, Target: form.service, Peer: form.peer }
  if (form === undefined || !('datacenter' in form)) return lookup
  const where = withLocality<{ Datacenter?: string; PeerName?: string }>({}, form.datacenter)
  return {
    Kind: form.kind,
    Target: form.kind === 'service' ? form.service : form.kind === 'node' ? form.node : form.target,
    Tag: form.kind === 'service' ? form.tag : '',
    Port: form.kind === 'node' ? '' : (form.port ?? ''),
    Datacenter: where.Datacenter || zone.datacenter,
    Peer: where.PeerName ?? '',
  }
}
