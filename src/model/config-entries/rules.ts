/**
 * Normalizes and validates a single config entry. Validation against the other entries is in
 * core/store/mesh/config-graph.ts.
 *
 * Source: Consul's agent/structs, `Normalize` and `Validate` of each kind.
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

/** Returns the entry as it is stored: canonical spelling, defaults filled in. */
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

/** @returns the first validation error of a normalized entry, or undefined */
export function entryFault(entry: ConfigEntry): string | undefined {
  switch (entry.Kind) {
    case 'service-defaults':
      return nameError(entry) ?? metaFault(entry.Meta) ?? serviceDefaultsFault(entry)
    case 'proxy-defaults':
      return metaFault(entry.Meta) ?? proxyDefaultsFault(entry)
    case 'mesh':
      return metaFault(entry.Meta) ?? meshFault(entry)
    case 'service-router':
      return nameError(entry) ?? metaFault(entry.Meta) ?? routerFault(entry)
    case 'service-splitter':
      return nameError(entry) ?? splitterFault(entry)
    case 'service-resolver':
      return nameError(entry) ?? metaFault(entry.Meta) ?? resolverFault(entry)
    case 'ingress-gateway':
      return metaFault(entry.Meta) ?? ingressFault(entry)
    case 'terminating-gateway':
      return metaFault(entry.Meta) ?? terminatingFault(entry)
    case 'service-intentions':
      return nameError(entry) ?? metaFault(entry.Meta) ?? serviceIntentionsFault(entry)
    case 'exported-services':
      return metaFault(entry.Meta) ?? exportedServicesFault(entry)
    case 'api-gateway':
      return nameError(entry) ?? metaFault(entry.Meta) ?? apiGatewayFault(entry)
    case 'http-route':
      return nameError(entry) ?? metaFault(entry.Meta) ?? httpRouteFault(entry)
    case 'tcp-route':
      if ((entry.Services ?? []).length > 1) return 'a tcp-route supports at most one service'
      return nameError(entry) ?? metaFault(entry.Meta) ?? parentsFault(entry.Parents)
    case 'inline-certificate':
      return nameError(entry) ?? metaFault(entry.Meta)
    case 'jwt-provider':
      return nameError(entry) ?? metaFault(entry.Meta) ?? jwtProviderFault(entry)
    case 'bound-api-gateway':
      return 'config entries of kind bound-api-gateway are managed internally and cannot be written'
    default:
      return `invalid config entry kind: ${entry.Kind}`
  }
}

function nameError({ Name }: ConfigEntry): string | undefined {
  return Name === '' ? 'Name is required' : undefined
}

/**
 * Returns warnings about an entry that is accepted nevertheless.
 * @param entry the entry before normalization
 */
export function entryWarnings(entry: ConfigEntry): string[] {
  switch (entry.Kind) {
    case 'service-defaults':
      return entry.Name === WILDCARD
        ? ['service-defaults named "*" have no effect: wildcard names are not supported']
        : []
    case 'proxy-defaults':
      if (entry.Name === '' || entry.Name === PROXY_CONFIG_GLOBAL) return []
      return [`the proxy-defaults name "${entry.Name}" is ignored: the entry is stored as "${PROXY_CONFIG_GLOBAL}"`]
    case 'terminating-gateway':
      return (entry.Services ?? [])
        .filter(({ CAFile, CertFile, KeyFile, SNI }) => SNI === '' && `${CAFile}${CertFile}${KeyFile}` !== '')
        .map(({ Name }) => `service "${Name}" has TLS configured without SNI, which most servers require`)
    default:
      return []
  }
}
