/** Runs the generator for one proxy, and turns its output into encoded resources. */
import type { Slices } from '../../../base/slices.ts'
import { generate } from '../../../core/xds/generate.ts'
import type { ProxyInput } from '../../../core/xds/proxy.ts'
import type { Derivation, ProxyReader } from '../../../core/xds/reader.ts'
import { eachInSteps, eachWithSteps } from '../../../core/xds/steps.ts'
import type { EncodedResource, ResourceSet, ResourceType } from '../../../model/envoy/resources.ts'
import { encodeResourceInSteps } from '../../../wire/envoy/resources.ts'
import type { Readers, ScopedCell } from './readers.ts'
import type { TokenScope } from './scopes.ts'

type Resources = ReadonlyMap<string, EncodedResource>

/** What one run of the generator yields. Endpoints and secrets are still to be read. */
export interface Plan extends Omit<ResourceSet, 'endpoints' | 'secrets'> {
  endpoints: readonly ScopedCell<EncodedResource>[]
  secrets: readonly ScopedCell<EncodedResource>[]
}

/** Objects that a shared derivation returns are encoded once for all proxies. */
const encoded = new WeakMap<object, EncodedResource>()

function* encodeAll(type: ResourceType, resources: readonly object[]): Slices<Resources> {
  const byName = new Map<string, EncodedResource>()
  for (const json of resources) {
    let resource = encoded.get(json)
    if (resource === undefined) {
      resource = yield* encodeResourceInSteps(type, json as never)
      encoded.set(json, resource)
    }
    byName.set(resource.name, resource)
    yield
  }
  return byName
}

const encodeEndpoints = (json: object) => encodeResourceInSteps('endpoints', json as never)
const encodeSecret = (json: object) => encodeResourceInSteps('secrets', json as never)

/** @throws PENDING, or an Error if the proxy cannot be configured */
export function* makePlan(readers: Readers, reader: ProxyReader, scope: TokenScope, input: ProxyInput): Slices<Plan> {
  const config = yield* generate(reader, input)
  const cells = (derivations: Iterable<Derivation<ProxyReader, object>>, encode: typeof encodeSecret) =>
    eachInSteps(derivations, (derivation) => readers.derived(scope, derivation, encode))
  return {
    isFallback: input.isFallback === true,
    routedServices: config.routedServices,
    clusters: yield* encodeAll('clusters', config.clusters),
    listeners: yield* encodeAll('listeners', config.listeners),
    routes: yield* encodeAll('routes', config.routes),
    filters: yield* encodeAll('filters', config.filters),
    endpoints: yield* cells(config.endpoints.values(), encodeEndpoints),
    secrets: yield* cells(config.secrets.values(), encodeSecret),
  }
}

/**
 * Reads a plan's endpoints and secrets.
 * @param before the previous result, whose maps are kept where nothing has changed
 * @throws PENDING
 */
export function* resolvePlan(plan: Plan, before: ResourceSet | undefined): Slices<ResourceSet> {
  const [endpoints, secrets] = yield* eachWithSteps([plan.endpoints, plan.secrets], (cells) =>
    eachWithSteps(cells, (cell) => cell.get()),
  )
  const keep = (type: ResourceType, next: Resources) =>
    before && sameVersions(before[type], next) ? before[type] : next
  return {
    isFallback: plan.isFallback === true,
    routedServices: plan.routedServices,
    secrets: keep('secrets', byName(secrets!)),
    clusters: keep('clusters', plan.clusters),
    endpoints: keep('endpoints', byName(endpoints!)),
    filters: keep('filters', plan.filters),
    listeners: keep('listeners', plan.listeners),
    routes: keep('routes', plan.routes),
  }
}

function byName(resources: readonly EncodedResource[]): Resources {
  const map = new Map<string, EncodedResource>()
  for (const resource of resources) map.set(resource.name, resource)
  return map
}

function sameVersions(one: Resources, other: Resources): boolean {
  if (one === other) return true
  if (one.size !== other.size) return false
  for (const [name, { version }] of one) if (other.get(name)?.version !== version) return false
  return true
}
