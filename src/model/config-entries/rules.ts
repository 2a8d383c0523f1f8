/**
 * Normalizes and validates a single config entry. Validation against the other entries is in
 * core/store/mesh/config-graph.ts.
 *
 * Source: Consul's agent/structs, `Normalize` and `Validate` of each kind.
 */

import { quoteGo } from '../../base/go/quote.ts'
import { drain, type Slices } from '../../base/slices.ts'
import { firstError, metaError } from '../catalog/meta-rules.ts'
import { type ConfigEntry, type FileSystemCertificate, MESH_NAME, PROXY_CONFIG_GLOBAL } from './config-entry.ts'
import {
  apiGatewayError,
  exportedServicesError,
  httpRouteError,
  ingressError,
  normalizedApiGateway,
  normalizedHttpRoute,
  normalizedIngress,
  parentsError,
  routedServiceError,
  terminatingGatewayError,
  withParentKinds,
} from './rules-gateways.ts'
import { jwtProviderError, normalizedSources, serviceIntentionsError } from './rules-intentions.ts'
import { meshError, normalizedUpstreams, proxyDefaultsError, serviceDefaultsError } from './rules-proxy.ts'
import { normalizedRoute, resolverError, routerError, splitterError, splitWeight } from './rules-routing.ts'

const CLOCK_SKEW_SECONDS = 30

/** Call it before `normalizedEntry`, which would make an entry for one service that of the whole mesh. */
export function fixedNameError({ Kind, Name }: ConfigEntry): string | undefined {
  if (Kind !== 'proxy-defaults' || Name === '' || Name === PROXY_CONFIG_GLOBAL) return undefined
  return `invalid name (${quoteGo(Name)}), only "${PROXY_CONFIG_GLOBAL}" is supported`
}

/** Returns the entry as it is stored: canonical spelling, defaults filled in. */
export function normalizedEntry(entry: ConfigEntry, { keepsZeroWeights = false } = {}): ConfigEntry {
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
      return normalizedHttpRoute(entry, keepsZeroWeights)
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
export function configEntryError(entry: ConfigEntry): string | undefined {
  switch (entry.Kind) {
    case 'service-defaults':
      return nameError(entry) ?? metaError(entry.Meta) ?? serviceDefaultsError(entry)
    case 'proxy-defaults':
      return metaError(entry.Meta) ?? proxyDefaultsError(entry)
    case 'mesh':
      return metaError(entry.Meta) ?? meshError(entry)
    case 'service-router':
      return nameError(entry) ?? metaError(entry.Meta) ?? routerError(entry)
    case 'service-splitter':
      return nameError(entry) ?? splitterError(entry)
    case 'service-resolver':
      return nameError(entry) ?? metaError(entry.Meta) ?? resolverError(entry)
    case 'ingress-gateway':
      return metaError(entry.Meta) ?? drain(ingressError(entry))
    case 'terminating-gateway':
      return metaError(entry.Meta) ?? terminatingGatewayError(entry)
    case 'service-intentions':
      return nameError(entry) ?? metaError(entry.Meta) ?? serviceIntentionsError(entry)
    case 'exported-services':
      return metaError(entry.Meta) ?? exportedServicesError(entry)
    case 'api-gateway':
      return nameError(entry) ?? metaError(entry.Meta) ?? apiGatewayError(entry)
    case 'http-route':
      return nameError(entry) ?? metaError(entry.Meta) ?? httpRouteError(entry)
    case 'tcp-route':
      if ((entry.Services ?? []).length > 1) return 'a tcp-route supports at most one service'
      return (
        nameError(entry) ??
        metaError(entry.Meta) ??
        parentsError(entry.Parents) ??
        firstError(entry.Services, 'Services', routedServiceError)
      )
    case 'inline-certificate':
      return nameError(entry) ?? metaError(entry.Meta)
    case 'file-system-certificate':
      return nameError(entry) ?? metaError(entry.Meta) ?? pathsError(entry)
    case 'jwt-provider':
      return nameError(entry) ?? metaError(entry.Meta) ?? jwtProviderError(entry)
    case 'bound-api-gateway':
      return 'config entries of kind bound-api-gateway are managed internally and cannot be written'
    default:
      return `invalid config entry kind: ${entry.Kind}`
  }
}

/** Like `configEntryError`. Only an ingress gateway can take too long for one step. */
export function* entryErrorInSteps(entry: ConfigEntry): Slices<string | undefined> {
  if (entry.Kind !== 'ingress-gateway') return configEntryError(entry)
  return metaError(entry.Meta) ?? (yield* ingressError(entry))
}

function pathsError({ Certificate, PrivateKey }: FileSystemCertificate): string | undefined {
  const isPath = (text: string) => text !== '' && !/[\0\n]/.test(text)
  return isPath(Certificate) && isPath(PrivateKey)
    ? undefined
    : "Certificate and PrivateKey must be paths on the gateway's host"
}

function nameError({ Name }: ConfigEntry): string | undefined {
  return Name === '' ? 'Name is required' : undefined
}

/** Returns warnings about an entry that is accepted nevertheless. */
export function entryWarnings(entry: ConfigEntry): string[] {
  if (entry.Kind !== 'terminating-gateway') return []
  return (entry.Services ?? [])
    .filter(({ CAFile, CertFile, KeyFile, SNI }) => SNI === '' && `${CAFile}${CertFile}${KeyFile}` !== '')
    .map(({ Name }) => `service "${Name}" has TLS configured without SNI, which most servers require`)
}
