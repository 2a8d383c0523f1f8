/** Reads a container's `traefik.*` labels as Traefik's Docker provider does. Source: Traefik's pkg/provider/docker. */
import { parseGoBool } from '../../../base/go/flags.ts'

export interface Label {
  key: string
  value: string
  /** Such as `http`, then `middlewares`, then the middleware's name. In lower case, since Traefik ignores it in keys. */
  protocol: string
  section: string
  name: string
  /** The rest of the key, in lower case. */
  option: string
}

export interface TraefikLabels {
  /** What `traefik.enable` says. Without it, Traefik's `exposedByDefault` decides. */
  enable: 'true' | 'false' | 'invalid' | undefined
  /** The network on which Traefik is to reach the container; "" for any. */
  network: string
  /** Those that become tags, by key. */
  labels: Label[]
}

export const NETWORK_LABEL = 'traefik.docker.network'
export const ENABLE_LABEL = 'traefik.enable'

export const isForTraefik = (text: string): boolean => /^traefik\./i.test(text)

/** @returns undefined if it has no labels for Traefik */
export function traefikLabels(all: Record<string, string>): TraefikLabels | undefined {
  const keys = Object.keys(all).filter(isForTraefik).sort()
  if (keys.length === 0) return undefined
  const defined = new Set(keys.map((key) => key.split('.')[3] ?? ''))
  const found: TraefikLabels = { enable: undefined, network: '', labels: [] }
  for (const key of keys) {
    const value = all[key]!
    const lowerKey = key.toLowerCase()
    const [, protocol = '', section = '', name = '', ...rest] = lowerKey.split('.')
    if (lowerKey === ENABLE_LABEL) found.enable = booleanOf(value)
    if (lowerKey === NETWORK_LABEL) found.network = value
    if (protocol === 'docker' || protocol === 'swarm') continue
    const label = { key, value, protocol, section, name, option: rest.join('.') }
    // Without `exposedByDefault`, the Consul provider looks for this very tag.
    if (lowerKey === ENABLE_LABEL) found.labels.push({ ...label, key: ENABLE_LABEL, value: booleanOf(value) })
    else found.labels.push(isReference(label) ? { ...label, value: withLocalReferences(value, defined) } : label)
  }
  return found
}

const booleanOf = (value: string) => `${parseGoBool(value) ?? 'invalid'}` as const

/** Whether its value names middlewares or a service. */
export const isReference = ({ option }: Label): boolean => /(^|\.)(middlewares|service)$/.test(option)

/** `NAME@docker` refers to the container's own definition, which now comes from another provider. */
function withLocalReferences(value: string, defined: ReadonlySet<string>): string {
  const local = (reference: string) => {
    const name = reference.trim().replace(/@docker$/, '')
    return defined.has(name) ? name : reference.trim()
  }
  return value.split(',').map(local).join(',')
}
