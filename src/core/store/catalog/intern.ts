/**
 * Interns values that many catalog rows have in common. The decoder allocates default sub-objects (empty proxy, empty
 * check definition), repeated names, tags and metadata for each row. At 100,000 instances these are two thirds of the
 * memory and of the garbage collector's work, so the engine stores equal rows built from shared values.
 */
import {
  type ConnectProxyConfig,
  NO_CONNECT,
  NO_PROXY,
  type ServiceRow,
  type Weights,
} from '../../../model/catalog/catalog.ts'
import { type HealthCheck, NO_DEFINITION } from '../../../model/catalog/health.ts'

const DEFAULT_WEIGHTS: Weights = { Passing: 1, Warning: 1 }

/** Maximum number of interned names, and their maximum length. The table is cleared when it is full. */
const NAMES_MAX = 20_000
const NAME_CHARS_MAX = 256

/**
 * Maximum number of interned tag lists and metadata maps, and the maximum length of one as JSON. They bound the table
 * to a few megabytes even if no two rows are alike. It is cleared when it is full.
 */
const COLLECTIONS_MAX = 2_048
const COLLECTION_CHARS_MAX = 1_024

type Collection = readonly string[] | Readonly<Record<string, string>>

/** Rebuilds rows from interned values. */
export class RowInterner {
  private readonly names = new Map<string, string>()
  private readonly collections = new Map<string, Collection>()
  /** The tags of the latest check. The checks of one registration all have their service's list, which may be long. */
  private checkTags: Record<'given' | 'interned', HealthCheck['ServiceTags']> = { given: null, interned: null }

  service(row: ServiceRow): ServiceRow {
    const service = row.Service
    return {
      Node: this.name(row.Node),
      Service: {
        ...service,
        Service: this.name(service.Service),
        Tags: this.collection(service.Tags),
        Address: this.name(service.Address),
        Meta: this.collection(service.Meta),
        Weights: shallowEqual(service.Weights, DEFAULT_WEIGHTS) ? DEFAULT_WEIGHTS : service.Weights,
        Proxy: isEmptyProxy(service.Proxy) ? NO_PROXY : service.Proxy,
        Connect: shallowEqual(service.Connect, NO_CONNECT) ? NO_CONNECT : service.Connect,
      },
    }
  }

  check(row: HealthCheck): HealthCheck {
    const given = row.ServiceTags
    if (given !== this.checkTags.given) this.checkTags = { given, interned: this.collection(given) }
    return {
      ...row,
      Node: this.name(row.Node),
      Name: this.name(row.Name),
      Status: this.name(row.Status),
      ServiceName: this.name(row.ServiceName),
      ServiceTags: this.checkTags.interned,
      Definition: shallowEqual(row.Definition, NO_DEFINITION) ? NO_DEFINITION : row.Definition,
    }
  }

  private collection<T extends Collection | null>(given: T): T {
    if (given === null) return given
    const key = JSON.stringify(given)
    const known = this.collections.get(key)
    if (known !== undefined) return known as T
    // A list that was built by `push` has spare capacity for 16 elements, which a copy lacks.
    const value = (Array.isArray(given) ? given.slice() : given) as T & Collection
    if (key.length > COLLECTION_CHARS_MAX) return value
    if (this.collections.size >= COLLECTIONS_MAX) this.collections.clear()
    this.collections.set(key, value)
    return value
  }

  private name(text: string): string {
    if (text.length > NAME_CHARS_MAX) return text
    const known = this.names.get(text)
    if (known !== undefined) return known
    if (this.names.size >= NAMES_MAX) this.names.clear()
    this.names.set(text, text)
    return text
  }
}

function isEmptyProxy(proxy: ConnectProxyConfig): boolean {
  return (
    shallowEqual(proxy.MeshGateway, NO_PROXY.MeshGateway) &&
    shallowEqual(proxy.Expose, NO_PROXY.Expose) &&
    shallowEqual({ ...proxy, MeshGateway: NO_PROXY.MeshGateway, Expose: NO_PROXY.Expose }, NO_PROXY)
  )
}

function shallowEqual<T extends object>(a: T | null, b: T): boolean {
  if (a === null || Object.keys(a).length !== Object.keys(b).length) return false
  for (const name in b) if (!Object.is(a[name], b[name])) return false
  return true
}
