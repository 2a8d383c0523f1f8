/** What a config entry refers to, and so which entries lose something when an entry or a peering is deleted. */
import type { ConfigEntry, ConfigKind } from '../../../src/api/index.ts'
import type { KnownEntry } from '../../../src/model/config-entries/config-entry.ts'
import type { JwtRequirement } from '../../../src/model/config-entries/intentions.ts'
import type { EntryId } from './kinds.ts'

/** A config entry, a `peer`, the routing of a local `service`, or the `protocol` of one. */
export type Reference = EntryId

const ROUTING: readonly ConfigKind[] = ['service-router', 'service-splitter', 'service-resolver']
const GATEWAYS: readonly ConfigKind[] = ['ingress-gateway', 'terminating-gateway', 'http-route', 'tcp-route']

/** The kinds of entries in which each kind of reference can occur. */
export const REFERRERS: Readonly<Record<string, readonly ConfigKind[] | undefined>> = {
  service: [...ROUTING, ...GATEWAYS, 'exported-services'],
  protocol: ['service-router', 'service-splitter', 'service-intentions', 'ingress-gateway', 'http-route'],
  peer: ['service-resolver', 'service-intentions', 'service-defaults', 'exported-services'],
  'jwt-provider': ['service-intentions'],
  'api-gateway': ['http-route', 'tcp-route'],
  'inline-certificate': ['api-gateway'],
  'file-system-certificate': ['api-gateway'],
}

/** The references that an entry serves. The name `*` stands for all. */
export function servedBy({ kind, name }: EntryId): Reference[] {
  if (kind === 'proxy-defaults') return [{ kind: 'protocol', name: '*' }]
  if (kind === 'service-defaults')
    return [
      { kind: 'protocol', name },
      { kind: 'service', name },
    ]
  if (ROUTING.some((each) => each === kind)) return [{ kind: 'service', name }]
  return Object.hasOwn(REFERRERS, kind) ? [{ kind, name }] : []
}

/** The servers find entries whatever the case of their names. */
export function refersTo(entry: ConfigEntry, wanted: Reference): boolean {
  // The JSON omits empty fields, which the model's types have as "" or null.
  return referencesOf(entry as unknown as KnownEntry).some(
    ({ kind, name }) =>
      kind === wanted.kind && (wanted.name === '*' || name.toLowerCase() === wanted.name.toLowerCase()),
  )
}

/** What an entry sets up for other services, and so what is lost with it. */
export function contentsOf(json: ConfigEntry): { kind: 'intention' | 'linked' | 'exported'; name: string }[] {
  const entry = json as unknown as KnownEntry
  const named = (kind: 'linked' | 'exported', services: readonly { Name: string }[] | null) =>
    [...new Set(services?.map(({ Name }) => Name))].map((name) => ({ kind, name }))
  switch (entry.Kind) {
    case 'service-intentions':
      return (entry.Sources ?? []).map(({ Name, Peer, Action }) => ({
        kind: 'intention',
        name: `${Peer ? `${Peer}/` : ''}${Name} → ${entry.Name} (${Action || 'HTTP'})`,
      }))
    case 'terminating-gateway':
      return named('linked', entry.Services)
    case 'ingress-gateway':
      return named('linked', entry.Listeners?.flatMap(({ Services }) => Services ?? []) ?? [])
    case 'exported-services':
      return named('exported', entry.Services)
    default:
      return []
  }
}

const to = (kind: string, name: string | undefined): Reference[] => (name ? [{ kind, name }] : [])
const each = <T>(items: readonly T[] | null | undefined, of: (item: T) => Reference[]) => (items ?? []).flatMap(of)
const providersOf = (jwt: JwtRequirement | null) => each(jwt?.Providers, ({ Name }) => to('jwt-provider', Name))
const byRequest = (service: string) => [...to('service', service), ...to('protocol', service)]

function referencesOf(entry: KnownEntry): Reference[] {
  switch (entry.Kind) {
    case 'service-router':
      // Requests that match no route go to the service itself.
      return [
        ...byRequest(entry.Name),
        ...each(entry.Routes, ({ Destination }) => byRequest(Destination?.Service ?? '')),
      ]
    case 'service-splitter':
      return [...to('protocol', entry.Name), ...each(entry.Splits, ({ Service }) => byRequest(Service || entry.Name))]
    case 'service-resolver': {
      const failovers = Object.values(entry.Failover ?? {}).flatMap((one) => [one, ...(one.Targets ?? [])])
      const targets: { Service: string; Peer?: string }[] = [...(entry.Redirect ? [entry.Redirect] : []), ...failovers]
      return each(targets, ({ Service, Peer }) => (Peer ? to('peer', Peer) : to('service', Service)))
    }
    case 'service-defaults':
      return each(entry.UpstreamConfig?.Overrides, ({ Peer }) => to('peer', Peer))
    case 'service-intentions':
      return [
        ...providersOf(entry.JWT),
        ...each(entry.Sources, ({ Peer, Permissions }) => [
          ...to('peer', Peer),
          ...each(Permissions, ({ JWT }) => [...providersOf(JWT), ...to('protocol', entry.Name)]),
        ]),
      ]
    case 'exported-services':
      return each(entry.Services, ({ Name, Consumers }) => [
        ...to('service', Name),
        ...each(Consumers, ({ Peer }) => to('peer', Peer)),
      ])
    case 'ingress-gateway':
      return each(entry.Listeners, ({ Protocol, Services }) =>
        each(Services, ({ Name }) => (Protocol === 'tcp' ? to('service', Name) : byRequest(Name))),
      )
    case 'terminating-gateway':
      return each(entry.Services, ({ Name }) => to('service', Name))
    case 'api-gateway':
      return each(entry.Listeners, ({ TLS }) =>
        each(TLS?.Certificates, ({ Kind, Name }) => to(Kind || 'inline-certificate', Name)),
      )
    case 'http-route':
      return [
        ...each(entry.Parents, ({ Name }) => to('api-gateway', Name)),
        ...each(entry.Rules, ({ Services }) => each(Services, ({ Name }) => byRequest(Name))),
      ]
    case 'tcp-route':
      return [
        ...each(entry.Parents, ({ Name }) => to('api-gateway', Name)),
        ...each(entry.Services, ({ Name }) => to('service', Name)),
      ]
    default:
      return []
  }
}
