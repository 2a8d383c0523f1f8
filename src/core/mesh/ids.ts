/** SPIFFE IDs, the mesh identities in certificates. Source: Consul's agent/connect/uri*.go. */
import { refused } from '../../model/errors.ts'

/** `host` is the trust domain, which starts with the cluster ID. */
export type MeshId =
  | { kind: 'service'; host: string; partition: string; namespace: string; datacenter: string; service: string }
  | { kind: 'agent'; host: string; partition: string; datacenter: string; agent: string }
  | { kind: 'mesh-gateway'; host: string; partition: string; datacenter: string }
  | { kind: 'server'; host: string; datacenter: string }
  /** The cluster's CA. */
  | { kind: 'authority'; host: string }

const DEFAULT = 'default'
const PARTITION = `(?:/ap/(?<partition>[^/]+))?`
const PATHS: [MeshId['kind'], RegExp][] = [
  ['service', new RegExp(`^${PARTITION}/ns/(?<namespace>[^/]+)/dc/(?<datacenter>[^/]+)/svc/(?<service>[^/]+)$`)],
  ['agent', new RegExp(`^${PARTITION}/agent/client/dc/(?<datacenter>[^/]+)/id/(?<agent>[^/]+)$`)],
  ['mesh-gateway', new RegExp(`^${PARTITION}/gateway/mesh/dc/(?<datacenter>[^/]+)$`)],
  ['server', /^\/agent\/server\/dc\/(?<datacenter>[^/]+)$/],
]

export function trustDomainOf(clusterId: string): string {
  return `${clusterId}.consul`.toLowerCase()
}

/** @throws ConsulError */
export function parseMeshId(text: string): MeshId {
  const [, scheme, host = '', path = ''] = /^([a-z][a-z0-9+.-]*):\/\/([^/?#]*)(\/[^?#]*)?$/i.exec(text) ?? []
  if (scheme?.toLowerCase() !== 'spiffe') throw refused("SPIFFE ID must have 'spiffe' scheme", 'invalid-identity')
  for (const [kind, pattern] of PATHS) {
    const parts = pattern.exec(path)?.groups
    if (parts === undefined) continue
    const fields = Object.entries(parts).map(([name, part]) => [name, part === undefined ? DEFAULT : unescaped(part)])
    return { kind, host, ...Object.fromEntries(fields) } as MeshId
  }
  if (path === '' && host.indexOf('.') > 0) return { kind: 'authority', host }
  throw refused(`SPIFFE ID is not in the expected format: ${text}`, 'invalid-identity')
}

function unescaped(part: string): string {
  try {
    return decodeURIComponent(part)
  } catch {
    throw refused(`SPIFFE ID has an invalid escape: ${part}`, 'invalid-identity')
  }
}

export function meshIdText(id: MeshId): string {
  return `spiffe://${id.host}${pathOf(id)}`
}

function pathOf(id: MeshId): string {
  const at = 'datacenter' in id ? `/dc/${escaped(id.datacenter)}` : ''
  switch (id.kind) {
    case 'service': {
      const partition = id.partition === DEFAULT ? '' : `/ap/${escaped(id.partition.toLowerCase())}`
      return `${partition}/ns/${DEFAULT}${at}/svc/${escaped(id.service)}`
    }
    case 'agent':
      return `/agent/client${at}/id/${escaped(id.agent)}`
    case 'mesh-gateway':
      return `/gateway/mesh${at}`
    case 'server':
      return `/agent/server${at}`
    case 'authority':
      return ''
  }
}

/** Escapes a path segment as Go does, which leaves more characters unescaped. */
function escaped(part: string): string {
  return encodeURIComponent(part).replace(/%(24|26|2B|2C|3A|3B|3D|40)/g, (code) => decodeURIComponent(code))
}

/** Consul also percent-encodes these characters. */
const ESCAPED_BY_CONSUL = /[*'()!]/g

/**
 * A service may have its certificate from either product.
 * @param text an ID as `meshIdText` spells it, or a part of one
 */
export function spellingsOf(text: string): [ours: string] | [ours: string, consuls: string] {
  const consuls = text.replace(ESCAPED_BY_CONSUL, (char) => `%${char.charCodeAt(0).toString(16).toUpperCase()}`)
  return consuls === text ? [text] : [text, consuls]
}
