/**
 * What a configuration entry may say by itself: the form in which it is kept, and what is wrong with it. Whether it
 * makes sense beside all others is decided in core/store/mesh/config-graph.ts. Source: Consul's agent/structs,
 * `Normalize` and `Validate` of each kind.
 */

import { metaFault } from '../meta-rules.ts'
import { type ConfigEntry, MESH_NAME, PROXY_CONFIG_GLOBAL, WILDCARD } from './config-entry.ts'
import {
  apiGatewayFault,
  exportedServicesFault,
  httpRouteFault,
  ingressFault,
  normalizedApiGateway,
  normalizedHttpRoute,
  normalizedIngress,
  parentsFault,
  terminatingFault,
  withParentKinds,
} from './rules-gateways.ts'
import { jwtProviderFault, normalizedSources, serviceIntentionsFault } from './rules-intentions.ts'
import { meshFault, normalizedUpstreams, proxyDefaultsFault, serviceDefaultsFault } from './rules-proxy.ts'
import { normalizedRoute, resolverFault, routerFault, splitterFault, splitWeight } from './rules-routing.ts'

const CLOCK_SKEW_SECONDS = 30

/** As it is kept: spelled alike, defaults filled in. */
export function normalizedEntry(entry: ConfigEntry): ConfigEntry {
  switch (entry.Kind) {
    case 'service-defaults':
      return {
        ...entry,
        Protocol: entry.Protocol.toLowerCase(),
        UpstreamConfig: entry.UpstreamConfig && normalizedUpstreams(entry.UpstreamConfig),
      }
    case 'proxy-defaults':
      return { ...entry, Name: PROXY_CONFIG_GLOBAL }
    case 'mesh':
      return { ...entry, Name: MESH_NAME }
    case 'service-router':
      return { ...entry, Routes: entry.Routes?.map(normalizedRoute) ?? null }
    case 'service-splitter':
      return {
        ...entry,
        Splits: entry.Splits?.map((split) => ({ ...split, Weight: splitWeight(split.Weight) })) ?? null,
      }
    case 'ingress-gateway':
      return normalizedIngress(entry)
    case 'api-gateway':
      return normalizedApiGateway(entry)
    case 'http-route':
      return normalizedHttpRoute(entry)
    case 'tcp-route':
      return { ...entry, Parents: withParentKinds(entry.Parents) }
    case 'service-intentions':
      return { ...entry, Sources: normalizedSources(entry) }
    case 'jwt-provider':
      return { ...entry, ClockSkewSeconds: entry.ClockSkewSeconds || CLOCK_SKEW_SECONDS }
    default:
      return entry
  }
}

/** @returns the first thing that is wrong with a normalized entry, or undefined */
export function entryFault(entry: ConfigEntry): string | undefined {
  switch (entry.Kind) {
    case 'service-defaults':
      return nameFault(entry) ?? metaFault(entry.Meta) ?? serviceDefaultsFault(entry)
    case 'proxy-defaults':
      return metaFault(entry.Meta) ?? proxyDefaultsFault(entry)
    case 'mesh':
      return metaFault(entry.Meta) ?? meshFault(entry)
    case 'service-router':
      return nameFault(entry) ?? metaFault(entry.Meta) ?? routerFault(entry)
    case 'service-splitter':
      return nameFault(entry) ?? splitterFault(entry)
    case 'service-resolver':
      return nameFault(entry) ?? metaFault(entry.Meta) ?? resolverFault(entry)
    case 'ingress-gateway':
      return metaFault(entry.Meta) ?? ingressFault(entry)
    case 'terminating-gateway':
      return metaFault(entry.Meta) ?? terminatingFault(entry)
    case 'service-intentions':
      return nameFault(entry) ?? metaFault(entry.Meta) ?? serviceIntentionsFault(entry)
    case 'exported-services':
      return metaFault(entry.Meta) ?? exportedServicesFault(entry)
    case 'api-gateway':
      return nameFault(entry) ?? metaFault(entry.Meta) ?? apiGatewayFault(entry)
    case 'http-route':
      return nameFault(entry) ?? metaFault(entry.Meta) ?? httpRouteFault(entry)
    case 'tcp-route':
      if ((entry.Services ?? []).length > 1) return 'a tcp-route leads to one service at most'
      return nameFault(entry) ?? metaFault(entry.Meta) ?? parentsFault(entry.Parents)
    case 'inline-certificate':
      return nameFault(entry) ?? metaFault(entry.Meta)
    case 'jwt-provider':
      return nameFault(entry) ?? metaFault(entry.Meta) ?? jwtProviderFault(entry)
    case 'bound-api-gateway':
      return 'only Consul itself writes entries of kind bound-api-gateway'
    default:
      return `invalid config entry kind: ${entry.Kind}`
  }
}

function nameFault({ Name }: ConfigEntry): string | undefined {
  return Name === '' ? 'Name is required' : undefined
}

/** What an operator should hear of an entry that is taken all the same. @param asked before it was normalized */
export function entryWarnings(asked: ConfigEntry): string[] {
  switch (asked.Kind) {
    case 'service-defaults':
      return asked.Name === WILDCARD ? ['nobody reads service-defaults named "*": no service has that name'] : []
    case 'proxy-defaults':
      if (asked.Name === '' || asked.Name === PROXY_CONFIG_GLOBAL) return []
      return [`nobody reads proxy-defaults named "${asked.Name}": they are kept as "${PROXY_CONFIG_GLOBAL}"`]
    case 'terminating-gateway':
      return (asked.Services ?? [])
        .filter(({ CAFile, CertFile, KeyFile, SNI }) => SNI === '' && `${CAFile}${CertFile}${KeyFile}` !== '')
        .map(({ Name }) => `service "${Name}" is called with TLS but without SNI, which most servers need`)
    default:
      return []
  }
}
