/** Finds the intentions and proxies of a running mesh that would behave differently under Proconsul. */
import type { Consul, Intention } from '../../api/index.ts'
import type { ConfigEntry } from '../../model/config-entries/config-entry.ts'
import { entryOverrides, type Override, proxyOverrides, unapproved } from '../../model/mesh/envoy-overrides.ts'

const WILDCARD = '*'

/** `source => *` and `* => destination` disagree, and no exact intention decides. */
export interface CrossedIntentions {
  source: string
  destination: string
  /** The action of `source => *`, which Consul's Envoys apply if it is not the default policy. */
  action: Intention['Action']
}

/**
 * The wildcard source has the higher precedence, but Consul's Envoys also apply the wildcard destination.
 * Source: Consul's agent/xds/rbac.go (removeSourcePrecedence).
 */
export function crossedIntentions(intentions: readonly Intention[]): CrossedIntentions[] {
  const sourceOf = ({ SourceName, SourcePeer }: Intention) =>
    SourcePeer ? `${SourceName} of ${SourcePeer}` : SourceName
  const exact = new Set(intentions.map((each) => JSON.stringify([sourceOf(each), each.DestinationName])))
  const toAll = intentions.filter((each) => each.DestinationName === WILDCARD && each.SourceName !== WILDCARD)
  const fromAll = intentions.filter((each) => each.SourceName === WILDCARD && each.DestinationName !== WILDCARD)
  return toAll.flatMap((broad) =>
    fromAll
      .filter(({ SourcePeer = '', Action }) => SourcePeer === (broad.SourcePeer ?? '') && Action !== broad.Action)
      .map(({ DestinationName }) => ({ source: sourceOf(broad), destination: DestinationName, action: broad.Action }))
      .filter(({ source, destination }) => !exact.has(JSON.stringify([source, destination]))),
  )
}

/**
 * Lists the Envoy overrides in the registrations of these proxies and gateways, as `name (setting)`. Those that agents
 * have merged in from config entries need no permission, and are left out.
 */
export async function registeredOverrides(consul: Consul, names: readonly string[]): Promise<string[]> {
  if (names.length === 0) return []
  const central = async (kind: string) => {
    const { value } = await consul.config.list(kind, { stale: true })
    return new Map(value.map((entry) => [entry.Name, entryOverrides(entry as unknown as ConfigEntry)]))
  }
  const global = [...(await central('proxy-defaults')).values()].flat()
  const byService = await central('service-defaults')
  const found = new Set<string>()
  for (const name of names) {
    for (const { ServiceProxy: proxy } of (await consul.catalog.service(name, { stale: true })).value) {
      const approved: Override[] = [...global, ...(byService.get(proxy?.DestinationServiceName || name) ?? [])]
      for (const { path } of unapproved(proxyOverrides(proxy), approved)) found.add(`${name} (${path})`)
    }
  }
  return [...found]
}
