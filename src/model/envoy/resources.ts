/** Encoded xDS resources, as they pass from the generator to the streams. */

export const RESOURCE_TYPES = ['secrets', 'clusters', 'endpoints', 'filters', 'listeners', 'routes'] as const
export type ResourceType = (typeof RESOURCE_TYPES)[number]

export interface EncodedResource {
  readonly name: string
  /** A hash of the content, equal on all agents and across restarts. A listener's may end with `intentionsHashOf`. */
  readonly version: string
  /** An `envoy.service.discovery.v3.Resource` message, ready to be put into a response. */
  readonly bytes: Uint8Array
  /** The resources that Envoy requests for this one, such as a cluster's endpoints or a listener's routes. */
  readonly children: readonly { type: ResourceType; name: string }[]
}

/** All resources of a proxy, by name. A map is never modified, and is replaced only if its content changes. */
export type ResourceSet = Readonly<Record<ResourceType, ReadonlyMap<string, EncodedResource>>> & {
  /** Its clusters, listeners and routes lack a required extension or an override, and must not be sent. */
  readonly isFallback?: boolean
  /** The services of this datacenter to which the proxy routes. */
  readonly routedServices?: ReadonlySet<string> | undefined
}

/** The hex digits of a hash in a version. Consul's versions have twice as many. */
export const HASH_LENGTH = 32

/**
 * The hash of the intentions that a listener of this version enforces on TCP connections; "" if it has none. These are
 * part of the listener, and of a reconnecting proxy's listeners only the versions are known.
 */
export function intentionsHashOf(version: string): string {
  return version[HASH_LENGTH] === '.' ? version.slice(HASH_LENGTH + 1) : ''
}

/** Consul makes the intentions of HTTP services part of the listener too. */
export const isConsulVersion = (version: string): boolean => version.length === 2 * HASH_LENGTH
