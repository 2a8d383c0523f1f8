/** A line that tells config entries of one kind apart: the names, ports and weights in them. */
import type { ConfigEntry } from '../../../src/api/index.ts'
import type { KnownEntry } from '../../../src/model/config-entries/config-entry.ts'
import { unshown } from '../../unshown.ts'

const names = (items: readonly { Name: string }[] | null | undefined) => items?.map(({ Name }) => Name) ?? []

/** The fields that the line has in full. */
const SHOWN: Partial<Record<string, readonly string[]>> = {
  'service-defaults': ['Protocol', 'Mode'],
  'proxy-defaults': ['Config.protocol', 'Mode'],
  'service-splitter': ['Splits.Weight', 'Splits.Service', 'Splits.ServiceSubset'],
  'service-resolver': ['Redirect.Service', 'Redirect.Datacenter', 'Redirect.Peer'],
  'ingress-gateway': ['Listeners.Protocol', 'Listeners.Port'],
  'api-gateway': ['Listeners.Protocol', 'Listeners.Port'],
  'terminating-gateway': ['Services.Name'],
  'jwt-provider': ['Issuer'],
}

/** @returns "" if there is nothing to tell. The line ends in "…" if the entry has more. */
export function summaryOf(entry: ConfigEntry): string {
  // The JSON omits empty fields, which the model's types have as "" or null.
  const parts = [...new Set(partsOf(entry as unknown as KnownEntry))].filter(Boolean)
  const hasMore =
    parts.length > 0 && unshown(entry, ['Kind', 'Name', 'Status', ...(SHOWN[entry.Kind] ?? [])]).length > 0
  return [...parts, ...(hasMore ? ['…'] : [])].join(', ')
}

function partsOf(entry: KnownEntry): readonly unknown[] {
  switch (entry.Kind) {
    case 'service-defaults':
      return [entry.Protocol, entry.Mode]
    case 'proxy-defaults':
      return [typeof entry.Config?.protocol === 'string' && entry.Config.protocol, entry.Mode]
    case 'service-router':
      return (entry.Routes ?? []).map(
        ({ Destination }) => `→ ${Destination?.ServiceSubset || Destination?.Service || entry.Name}`,
      )
    case 'service-splitter':
      return (entry.Splits ?? []).map((each) => `${each.Weight}% ${each.ServiceSubset || each.Service || entry.Name}`)
    case 'service-resolver': {
      const { Service, Datacenter, Peer } = entry.Redirect ?? {}
      return [
        entry.Redirect && `→ ${[Service, Datacenter, Peer].filter(Boolean).join(' ')}`,
        ...Object.keys(entry.Subsets ?? {}),
      ]
    }
    case 'service-intentions':
      return (entry.Sources ?? []).map(({ Name, Peer }) => (Peer ? `${Peer}/${Name}` : Name))
    case 'ingress-gateway':
    case 'api-gateway':
      return (entry.Listeners ?? []).map(({ Protocol, Port }) => `${Protocol} :${Port}`)
    case 'terminating-gateway':
    case 'exported-services':
    case 'tcp-route':
      return names(entry.Services)
    case 'http-route':
      return (entry.Rules ?? []).flatMap(({ Services }) => names(Services))
    case 'jwt-provider':
      return [entry.Issuer]
    default:
      return []
  }
}
