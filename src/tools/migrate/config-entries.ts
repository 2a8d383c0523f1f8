/**
 * Finds what the config entries of a running datacenter use of Consul 1.17 and later, and what Proconsul does not know.
 */
import type { Consul } from '../../api/index.ts'
import { errorOfResponse } from '../../cli/response-error.ts'
import { CONFIG_KINDS, type ConfigEntry } from '../../model/config-entries/config-entry.ts'
import { hasOnlyZeroWeights, routeServices } from '../../model/config-entries/gateway-routes.ts'
import { laterParts } from '../../model/config-entries/later-uses.ts'
import { describeUnknownFields } from '../../model/config-entries/unknown-fields.ts'
import type { Finding } from './finding.ts'

type Found = Omit<Finding, 'subject'>

export async function checkConfigEntries(consul: Consul): Promise<Found[]> {
  const entries: ConfigEntry[] = []
  for (const kind of CONFIG_KINDS) {
    const listed = await consul.config.list(kind, { stale: true }).catch((error: unknown) => {
      if (errorOfResponse(error)?.kind === 'unknown-config-kind') return undefined
      throw error
    })
    for (const entry of listed?.value ?? []) entries.push({ ...entry, Kind: kind } as unknown as ConfigEntry)
  }
  return entryFindings(entries)
}

/** @param entries as the HTTP API returns them, without their unset fields */
export function entryFindings(entries: readonly ConfigEntry[]): Found[] {
  const uses = entries.flatMap((entry) => laterParts(entry).uses.map((use) => ({ ...use, entry })))
  const later = uses.map(
    ({ entry, path, since }) => `${entry.Kind} ${path.replace(/\[[^[\]]*\]/g, '[]')} (${since.join('.')})`,
  )
  const withLater = [...new Set(uses.map(({ entry }) => `${entry.Kind} ${entry.Name}`))]
  const routers = new Set(entries.filter(({ Kind }) => Kind === 'service-router').map(({ Name }) => Name))
  const routed = entries.flatMap((entry) => (entry.Kind === 'http-route' ? routeServices(entry) : []))
  return [
    ...entries.flatMap(describeUnknownFields).map((says): Found => ({ standing: 'missing', says })),
    ...about(
      'differs',
      later,
      `supported, but never compared with those versions; proxies on Consul client agents do not get them from Proconsul servers. They are in: ${withLater.join(', ')}`,
    ),
    ...about(
      'differs',
      entries.filter(hasOnlyZeroWeights).map(({ Name }) => `http-route ${Name}`),
      'all weights of a rule are 0; writing it again makes them 1 unless the servers set proconsul.keep_zero_route_weights = true',
    ),
    ...about(
      'differs',
      entries.filter(rewritesInSplit).map(({ Name }) => `http-route ${Name}`),
      'Consul ignores the URLRewrite of a service whose rule has several services, and Proconsul applies it; remove it if the service expects the original path',
    ),
    ...about(
      'differs',
      routed.filter((service) => routers.has(service)).map((service) => `service-router ${service}`),
      'Consul 2.0 and later may apply it behind API gateways; Proconsul does only with "consul operator feature set api-gateway-upstream-routing enabled"',
    ),
  ]
}

function about(standing: Found['standing'], subjects: readonly string[], says: string): Found[] {
  return subjects.length === 0 ? [] : [{ standing, says: `${[...new Set(subjects)].join(', ')}: ${says}` }]
}

function rewritesInSplit(entry: ConfigEntry): boolean {
  if (entry.Kind !== 'http-route') return false
  const splits = (entry.Rules ?? []).flatMap(({ Services }) => (Services && Services.length > 1 ? Services : []))
  return splits.some(({ Filters }) => Filters?.URLRewrite)
}
