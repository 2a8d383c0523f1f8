/**
 * The API gateway controller: binds routes and certificates to the listeners of API gateways. It derives every
 * `bound-api-gateway` entry and every status from the other config entries, and returns the writes that are missing.
 * The result depends on no earlier status, so one round of writes reaches the fixed point. That is also Consul's,
 * except that a missing certificate does not unbind the gateway's other listeners.
 * Source: Consul's agent/consul/gateways/controller_gateways.go.
 */

import { deepEqual } from '../../base/data/deep-equal.ts'
import { quoteGo } from '../../base/go/quote.ts'
import { SliceCounter, type Slices } from '../../base/slices.ts'
import type { ResourceReference } from '../../model/config-entries/common.ts'
import {
  type ApiGateway,
  type BoundApiGateway,
  type ConfigEntryRequest,
  completeEntry,
} from '../../model/config-entries/config-entry.ts'
import {
  type ApiListener,
  type GatewayRoute,
  routeHostnames,
  routeProtocol,
  routeServices,
} from '../../model/config-entries/gateway-routes.ts'
import { ConsulError } from '../../model/errors.ts'
import type { GoTime } from '../../model/time.ts'
import type { ReadTxn } from '../store/engine/rows.ts'
import { configKey, fold } from '../store/engine/tables.ts'
import { chainEntries, entriesOf, summarizeChain } from '../store/mesh/chain-entries.ts'
import { forEachService, mapInSteps } from '../store/mesh/each-service.ts'
import {
  type Condition,
  gatewayAccepted,
  gatewayNotFound,
  listenerConflicted,
  listenerResolved,
  referenceKey,
  routeAccepted,
  routeBound,
  routeWithoutServices,
  updatedConditions,
} from './api-gateway-conditions.ts'

/** Planning for one gateway or route, apart from its long lists. */
const ENTRY_UNITS = 32

const HTTP2_PROTOCOLS = ['http2', 'grpc']
const familyOf = (protocol: string) => (HTTP2_PROTOCOLS.includes(protocol) ? 'http' : protocol)

type Read = <T>(query: (txn: ReadTxn) => T) => T

/** A gateway, and what has been bound to it so far. */
interface Binding {
  gateway: ApiGateway
  /** Whether it has an `http2` or `grpc` listener. */
  speaksHttp2: boolean
  listeners: ListenerBinding[]
  services: Map<string, Set<ResourceReference>>
}

interface ListenerBinding {
  listener: ApiListener
  certificates: ResourceReference[]
  missingCertificate: string | undefined
  routes: Set<ResourceReference>
}

/**
 * Returns check-and-set writes. Bindings come before statuses, so that a status never announces a binding too early.
 * @param read runs a read of the current state; the caller must plan again if that changes between slices
 */
export function* apiGatewayWrites(read: Read, now: GoTime): Slices<ConfigEntryRequest[]> {
  const { gateways, stored, routes } = read((txn) => ({
    gateways: [...entriesOf(txn, 'api-gateway')],
    stored: new Map(Array.from(entriesOf(txn, 'bound-api-gateway'), (entry) => [fold(entry.Name), entry])),
    routes: [...entriesOf(txn, 'tcp-route'), ...entriesOf(txn, 'http-route')],
  }))
  const bindingWrites: ConfigEntryRequest[] = []
  const statusWrites: ConfigEntryRequest[] = []
  function* setStatus(entry: ApiGateway | GatewayRoute, wanted: Condition[]): Slices<void> {
    const Conditions = yield* updatedConditions(entry.Status.Conditions, wanted, now)
    if (Conditions === undefined) return
    statusWrites.push({ Op: 'upsert-with-status-cas', Entry: { ...entry, Status: { Conditions } } })
  }
  const slice = new SliceCounter()

  const bindings = new Map<string, Binding>()
  for (const gateway of gateways) {
    const binding = yield* bindCertificates(read, gateway)
    bindings.set(gateway.Name, binding)
    if (slice.full(ENTRY_UNITS)) yield
  }
  for (const route of routes) {
    const acceptance = read((txn) => routeAcceptance(txn, route, bindings))
    yield* setStatus(route, [acceptance, ...(yield* bindRoute(route, acceptance.Status === 'True', bindings))])
    if (slice.full(ENTRY_UNITS)) yield
  }
  for (const binding of bindings.values()) {
    const key = fold(binding.gateway.Name)
    const before = stored.get(key)
    stored.delete(key)
    const Entry = yield* boundEntry(binding, before)
    if (before === undefined || !deepEqual(yield* contentOf(before), yield* contentOf(Entry)))
      bindingWrites.push({ Op: 'upsert-cas', Entry })
    yield* setStatus(binding.gateway, yield* gatewayConditions(binding))
    if (slice.full(ENTRY_UNITS)) yield
  }
  for (const Entry of stored.values()) bindingWrites.push({ Op: 'delete-cas', Entry })
  return [...bindingWrites, ...statusWrites]
}

function* bindCertificates(read: Read, gateway: ApiGateway): Slices<Binding> {
  const exists = ({ Kind, Name }: ResourceReference) =>
    read((txn) => txn.get('config-entries', configKey(Kind, Name))) !== undefined
  const listeners = yield* mapInSteps(gateway.Listeners ?? [], (listener): ListenerBinding => {
    const references = listener.TLS.Certificates ?? []
    const missingCertificate = references.findLast((each) => !exists(each))?.Name
    return { listener, certificates: references.filter(exists), missingCertificate, routes: new Set() }
  })
  const speaksHttp2 = listeners.some(({ listener }) => HTTP2_PROTOCOLS.includes(listener.Protocol))
  return { gateway, speaksHttp2, listeners, services: new Map() }
}

/** As in Consul, the last service decides: a stricter rule would unbind routes that carry traffic under Consul. */
function routeAcceptance(txn: ReadTxn, route: GatewayRoute, bindings: ReadonlyMap<string, Binding>): Condition {
  const service = routeServices(route).at(-1)
  if (service === undefined) return routeWithoutServices()
  try {
    const { protocol } = summarizeChain(service, chainEntries(txn, service))
    // Only a gateway that Consul 1.16 cannot have takes these protocols, so our statuses stay those of its leader.
    const speaksHttp2 =
      route.Kind === 'http-route' && route.Parents?.some(({ Name }) => bindings.get(Name)?.speaksHttp2)
    const matches = (speaksHttp2 ? familyOf(protocol) : protocol) === routeProtocol(route)
    return routeAccepted(matches ? undefined : 'route protocol does not match targeted service protocol')
  } catch (error) {
    if (error instanceof ConsulError) return routeAccepted(error.message)
    throw error
  }
}

/** Adds the route to the bindings of its parents, and returns its condition for each parent. */
function* bindRoute(
  route: GatewayRoute,
  accepted: boolean,
  bindings: ReadonlyMap<string, Binding>,
): Slices<Condition[]> {
  const reference: ResourceReference = { Kind: route.Kind, Name: route.Name, SectionName: '' }
  const storedMessages = new Set(route.Status.Conditions?.map(({ Message }) => Message))
  const parents = new Map(yield* mapInSteps(route.Parents ?? [], (parent) => [referenceKey(parent), parent] as const))
  const bound = new Set<Binding>()
  const conditions: Condition[] = []
  const slice = new SliceCounter()
  for (const parent of parents.values()) {
    const binding = parent.Kind === 'api-gateway' || parent.Kind === '' ? bindings.get(parent.Name) : undefined
    if (slice.full(1 + (binding?.listeners.length ?? 0))) yield
    if (binding === undefined) {
      conditions.push(gatewayNotFound(parent))
      continue
    }
    const { listeners, errors } = matchListeners(route, accepted, binding, parent.SectionName)
    for (const { routes } of listeners) routes.add(reference)
    if (listeners.length > 0) bound.add(binding)
    // Consul reports the error of a random listener. Keep its choice, so that a change of leader writes nothing.
    conditions.push(routeBound(parent, errors.find((error) => storedMessages.has(error)) ?? errors[0]))
  }
  for (const { services } of bound) {
    yield* forEachService(routeServices(route), (name) =>
      services.set(name, (services.get(name) ?? new Set()).add(reference)),
    )
  }
  return conditions
}

/**
 * Returns the listeners that take the route, and why others do not. There can be both.
 * @param section the name of a listener, or "" for all
 */
function matchListeners(
  route: GatewayRoute,
  accepted: boolean,
  binding: Binding,
  section: string,
): { listeners: ListenerBinding[]; errors: string[] } {
  const refuse = (error: string) => ({ listeners: [], errors: [error] })
  if (binding.listeners.length === 0) return refuse('route cannot bind because gateway has no listeners')
  const gateway = binding.gateway.Name
  const failed = `failed to bind route to gateway ${gateway}`
  const failedByName = `failed to bind route ${route.Name} to gateway ${gateway}`
  const listeners: ListenerBinding[] = []
  const errors: string[] = []
  for (const candidate of binding.listeners) {
    const { listener } = candidate
    if (section !== '' && section !== listener.Name) continue
    if (!accepted) return refuse(`${failed}: route has not been accepted`)
    if (route.Kind === 'http-route' && routeHostnames(route, listener).length === 0)
      errors.push(`${failed}: listener ${listener.Name} is does not have any hostnames that match the route`)
    else if (familyOf(listener.Protocol) === routeProtocol(route)) {
      if (lacksCertificates(candidate)) errors.push(`${failed}: no certificate of listener ${listener.Name} exists`)
      else listeners.push(candidate)
    } else if (section !== '')
      errors.push(`${failedByName}: listener ${listener.Name} is not a ${routeProtocol(route)} listener`)
  }
  return listeners.length + errors.length > 0
    ? { listeners, errors }
    : refuse(`${failedByName} with listener '${section}'`)
}

/** No route may bind to such a listener: a Consul agent would have its gateway serve the route in plaintext. */
const lacksCertificates = ({ certificates, missingCertificate }: ListenerBinding) =>
  missingCertificate !== undefined && certificates.length === 0

function* gatewayConditions({ gateway, listeners }: Binding): Slices<Condition[]> {
  const accepted = listeners.every(({ missingCertificate }) => missingCertificate === undefined)
  const ofListeners = yield* mapInSteps(listeners, ({ listener, missingCertificate: missing, routes }) => {
    const reference = { Kind: gateway.Kind, Name: gateway.Name, SectionName: listener.Name }
    return [
      listenerResolved(reference, missing === undefined ? undefined : `certificate ${quoteGo(missing)} not found`),
      listenerConflicted(reference, listener.Protocol === 'tcp' && routes.size > 1),
    ]
  })
  return [gatewayAccepted(accepted), ...ofListeners.flat()]
}

function* boundEntry(
  { gateway, listeners, services }: Binding,
  before: BoundApiGateway | undefined,
): Slices<BoundApiGateway> {
  return {
    ...(before ?? completeEntry({ Kind: 'bound-api-gateway' })),
    Name: gateway.Name,
    Listeners: yield* mapInSteps(listeners, ({ listener, routes, certificates }) => ({
      Name: listener.Name,
      Routes: routes.size === 0 ? null : [...routes],
      Certificates: certificates.length === 0 ? null : certificates,
    })),
    Services: Object.fromEntries(yield* mapInSteps(services, ([service, routes]) => [service, [...routes]])),
  }
}

/** The content of a binding without the order of its routes, which in Consul is the order of their arrival. */
function* contentOf({ Name, Listeners, Services }: BoundApiGateway): Slices<unknown> {
  const sorted = (references: ResourceReference[] | null) => (references ?? []).map(referenceKey).sort()
  return [
    Name,
    yield* mapInSteps(Listeners ?? [], (each) => [
      each.Name,
      sorted(each.Routes),
      (each.Certificates ?? []).map(referenceKey),
    ]),
    yield* mapInSteps(Object.keys(Services ?? {}).sort(), (service) => [service, sorted(Services![service]!)]),
  ]
}
