/**
 * Whom a service calls in the mesh, and who calls it: by what proxies have registered, by the entries of gateways, and, for
 * services that may call any other, by what intentions allow. Source: Consul's agent/consul/state/catalog.go, `ServiceTopology`.
 */
import type { Index } from '../../../base/units.ts'
import type { NodeService, ServiceKind } from '../../../model/catalog.ts'
import {
  type ApiGateway,
  type BoundApiGateway,
  type IngressGateway,
  WILDCARD,
} from '../../../model/config-entries/config-entry.ts'
import type { CheckServiceNode } from '../../../model/health-methods.ts'
import type { Intention } from '../../../model/intention.ts'
import type { IntentionDecision, ServiceTopology, TopologySource } from '../../../model/internal.ts'
import { compileChain, DEFAULT_PROTOCOL, isHttpLike } from '../../discovery-chain/discovery-chain.ts'
import { orNull } from '../catalog/catalog-reads.ts'
import { checkServiceNodes } from '../catalog/health-reads.ts'
import type { ReadTxn } from '../engine/rows.ts'
import { SliceCounter, type Slices } from '../engine/slices.ts'
import { configKey, fold } from '../engine/tables.ts'
import { CHAIN_KINDS, chainEntries, entriesOf, protocolOf, questionFor, relatedServices } from './chain-entries.ts'
import { CONFIG_COUNTER } from './config-entry.ts'
import { connectInstances, connectRows } from './connect-reads.ts'
import { GATEWAY_COUNTER, gatewayMappings, gatewaysOf } from './gateway-services.ts'
import { matchingIntentions } from './intention.ts'
import { meshLinks, registeredCalls } from './mesh-links.ts'

const VIRTUAL_IP_COUNTER = 'service-virtual-ips'
/** The servers' own service, which no intention means. */
const CONSUL_SERVICE = 'consul'
const EXTERNAL_SOURCE = 'external-source'
/** An instance counts as so much in a slice: it comes with its checks. */
const INSTANCE_BYTES = 4096

/** Neighbours by name, and how each is known. */
type Known = Map<string, TopologySource>

/** What decides about calls at the other end. */
interface Judge {
  /** Of one end, the one that decides first. */
  intentions: readonly Intention[]
  /** Where the neighbour stands in them. */
  end: 'SourceName' | 'DestinationName'
  defaultAllow: boolean
}

/** @param defaultAllow what holds where no intention fits */
export function* serviceTopology(
  txn: ReadTxn,
  service: string,
  kind: ServiceKind,
  defaultAllow: boolean,
): Slices<{ Index: Index; ServiceTopology: ServiceTopology }> {
  noteWhatMoves(txn)
  const links = yield* meshLinks(txn)
  const calls = matchingIntentions(txn, { Type: 'source', Entries: [{ Namespace: 'default', Name: service }] })
  const called = matchingIntentions(txn, { Type: 'destination', Entries: [{ Namespace: 'default', Name: service }] })
  const onCalls: Judge = { intentions: calls.Matches[0] ?? [], end: 'DestinationName', defaultAllow }
  const onCallers: Judge = { intentions: called.Matches[0] ?? [], end: 'SourceName', defaultAllow }
  const proxies = kind === '' ? connectRows(txn, service).rows.map((row) => row.Service) : []
  const isFree = proxies.some((proxy) => proxy.Connect.Native || proxy.Proxy.Mode === 'transparent')

  const upstreams: Known = new Map()
  for (const name of registeredUpstreams(txn, service, kind, proxies)) upstreams.set(name, 'proxy-registration')
  if (isFree) addAllowed(upstreams, service, [...links.plain.values(), ...virtualServices(txn)], onCalls)
  const up = yield* instancesOfAll(txn, upstreams.keys())
  const Upstreams = up.found.filter(
    ({ Service }) => isFree || upstreams.get(destinationOf(Service)) === 'proxy-registration',
  )
  const running = new Set(Upstreams.map(({ Service }) => Service.Service))
  for (const name of upstreams.keys()) {
    if (!running.has(name) && isRouted(txn, name)) upstreams.set(name, 'routing-config')
  }

  const downstreams: Known = new Map()
  for (const route of leadingTo(txn, service)) {
    for (const name of links.callers.get(fold(route)) ?? []) downstreams.set(name, 'proxy-registration')
    for (const { GatewayKind, Gateway } of gatewaysOf(txn, route)) {
      if (GatewayKind === 'ingress-gateway') downstreams.set(Gateway.Name, 'proxy-registration')
    }
  }
  for (const entry of entriesOf(txn, 'bound-api-gateway')) {
    if (servicesBehind(entry).includes(service)) downstreams.set(entry.Name, 'proxy-registration')
  }
  // Gateways are not among them: they call what their entries say.
  const callers = [...links.free].filter(([key]) => links.plain.has(key)).map(([, name]) => name)
  addAllowed(downstreams, service, callers, onCallers)
  const down = yield* instancesOfAll(txn, downstreams.keys())
  const Downstreams = down.found.filter(({ Service }) => downstreams.has(destinationOf(Service)))

  return {
    Index: Math.max(noteWhatMoves(txn), calls.Index, up.index, down.index),
    ServiceTopology: {
      Upstreams: orNull(Upstreams),
      Downstreams: orNull(Downstreams),
      UpstreamDecisions: decisionsOn(upstreams, onCalls),
      DownstreamDecisions: decisionsOn(downstreams, onCallers),
      MetricsProtocol: protocolFor(txn, service, kind),
      TransparentProxy: proxies.length > 0 && proxies.every((proxy) => proxy.Proxy.Mode === 'transparent'),
      UpstreamSources: Object.fromEntries(upstreams),
      DownstreamSources: Object.fromEntries(downstreams),
    },
  }
}

/** Who is whose neighbour changes with a registration or an entry, and never with a check. */
function noteWhatMoves(txn: ReadTxn): Index {
  const counters = ['services', CONFIG_COUNTER, GATEWAY_COUNTER, VIRTUAL_IP_COUNTER]
  return Math.max(1, ...counters.map((name) => txn.counter(name)))
}

function* registeredUpstreams(
  txn: ReadTxn,
  service: string,
  kind: ServiceKind,
  proxies: readonly NodeService[],
): Iterable<string> {
  for (const proxy of proxies) {
    if (proxy.Kind === 'connect-proxy') yield* registeredCalls(proxy)
  }
  for (const { GatewayKind, Service } of gatewayMappings(txn, service)) {
    if (GatewayKind === 'ingress-gateway' && Service.Name !== WILDCARD) yield Service.Name
  }
  if (kind !== 'api-gateway') return
  const bound = txn.get('config-entries', configKey('bound-api-gateway', service)) as BoundApiGateway | undefined
  if (bound !== undefined) yield* servicesBehind(bound)
}

function servicesBehind({ Services }: BoundApiGateway): string[] {
  return Object.keys(Services ?? {})
}

/** Names that have an address in the mesh, with instances or without. */
function virtualServices(txn: ReadTxn): string[] {
  return Array.from(txn.prefix('service-virtual-ips', ''), ({ Service }) => Service)
    .filter(({ Peer }) => Peer === '')
    .map(({ ServiceName }) => ServiceName.Name)
}

/** Those that may be called, or call: also where each request is judged by itself. What is known stays as it is. */
function addAllowed(known: Known, service: string, candidates: Iterable<string>, judge: Judge): void {
  for (const name of candidates) {
    if (known.has(name) || name === CONSUL_SERVICE || fold(name) === fold(service)) continue
    const { Allowed, HasPermissions, HasExact, DefaultAllow } = decisionOn(name, judge)
    if (!Allowed && !HasPermissions) continue
    known.set(name, HasExact ? 'specific-intention' : DefaultAllow ? 'default-allow' : 'wildcard-intention')
  }
}

function decisionsOn(known: Known, judge: Judge): Record<string, IntentionDecision> {
  return Object.fromEntries(Array.from(known.keys(), (name) => [name, decisionOn(name, judge)]))
}

function decisionOn(name: string, { intentions, end, defaultAllow }: Judge): IntentionDecision {
  const found = intentions.find((row) => row.SourcePeer === '' && [WILDCARD, name].includes(row[end]))
  const HasPermissions = (found?.Permissions ?? []).length > 0
  return {
    Allowed: found === undefined ? defaultAllow : !HasPermissions && found.Action === 'allow',
    HasPermissions,
    ExternalSource: found?.Meta?.[EXTERNAL_SOURCE] ?? '',
    HasExact: found !== undefined && found.SourceName !== WILDCARD && found.DestinationName !== WILDCARD,
    DefaultAllow: defaultAllow,
  }
}

/** Their own instances and what stands for them, each once. */
function* instancesOfAll(txn: ReadTxn, names: Iterable<string>): Slices<{ index: Index; found: CheckServiceNode[] }> {
  let index = 0
  const found = new Map<string, CheckServiceNode>()
  const slice = new SliceCounter()
  for (const name of names) {
    for (const { Index, Nodes } of [checkServiceNodes(txn, name), connectInstances(txn, name)]) {
      index = Math.max(index, Index)
      for (const instance of Nodes ?? []) {
        found.set(`${instance.Node.Node}/${instance.Service.ID}`, instance)
        if (!slice.full(INSTANCE_BYTES)) continue
        // From here on a change of any check may be one of these.
        for (const counter of ['nodes', 'checks']) txn.counter(counter)
        yield
      }
    }
  }
  return { index, found: [...found.values()] }
}

/** What a proxy stands for, or the service itself. */
function destinationOf(service: NodeService): string {
  return service.Kind === 'connect-proxy' ? service.Proxy.DestinationServiceName : service.Service
}

function isRouted(txn: ReadTxn, name: string): boolean {
  return CHAIN_KINDS.some((kind) => txn.get('config-entries', configKey(kind, name)) !== undefined)
}

/** The names under which the service is called: its own, and those whose routers, splitters and resolvers lead to it. */
function leadingTo(txn: ReadTxn, service: string): string[] {
  const leads = new Map<string, Set<string>>()
  for (const kind of CHAIN_KINDS) {
    for (const entry of entriesOf(txn, kind)) {
      for (const target of relatedServices(entry)) {
        const names = leads.get(target) ?? new Set()
        leads.set(target, names.add(entry.Name))
      }
    }
  }
  const names = new Set([service])
  // A set that grows while it is walked gives what was added as well.
  for (const name of names) for (const next of leads.get(name) ?? []) names.add(next)
  return [...names].filter((name) => {
    const { Targets } = compileChain(questionFor(name), chainEntries(txn, name))
    return Object.values(Targets ?? {}).some((target) => target.Service === service)
  })
}

/** Figures of a gateway are those of HTTP only if all of its listeners speak it. */
function protocolFor(txn: ReadTxn, service: string, kind: ServiceKind): string {
  if (kind === '') return protocolOf(txn, service)
  const entry = txn.get('config-entries', configKey(kind as 'ingress-gateway' | 'api-gateway', service)) as
    | IngressGateway
    | ApiGateway
    | undefined
  if (entry === undefined) return ''
  const listeners: readonly { Protocol: string }[] = entry.Listeners ?? []
  return listeners.length > 0 && listeners.every(({ Protocol }) => isHttpLike(Protocol)) ? 'http' : DEFAULT_PROTOCOL
}
