/** The set-up of the HTTP and DNS handlers that is the same in every thread. */
import { makeServiceTtls, withoutWeights, type Zone } from '../../core/dns/zone.ts'
import { isMachineName } from '../../host/net/resolver-files.ts'
import type { UdpReceiver } from '../../host/net/udp.ts'
import type { InstanceSelection } from '../../model/catalog/selection.ts'
import type { RpcBackend } from '../../serve/backend.ts'
import type { Dns, DnsOptions } from '../../serve/dns.ts'
import { hostName, type OwnHosts } from '../../serve/http/framework/own-hosts.ts'
import type { HttpOptions } from '../../serve/http/index.ts'
import type { RuntimeConfig } from '../config/runtime.ts'
import { withinCidrs } from './gossip/cidrs.ts'
import type { PendingQueries } from './pending-queries.ts'

export function httpOptionsOf(config: RuntimeConfig): HttpOptions {
  return {
    kvMaxValueSize: config.kvMaxValueSize,
    txnMaxReqLen: config.txnMaxReqLen,
    bodyBytesMax: config.http.bodyBytesMax,
    validateKeys: config.http.validateKeys,
    responseHeaders: config.httpResponseHeaders,
    ownHosts: ownHostsOf(config),
    enableScriptChecks: config.enableScriptChecks,
    sharedNode: config.agentless.agentApi ? config.agentless.nodeName : undefined,
    prometheus: config.telemetry.prometheusRetention > 0,
    blockEndpoints: config.http.blockEndpoints,
    ...(config.http.allowWriteFrom.length === 0 ? {} : { mayWrite: withinCidrs(config.http.allowWriteFrom) }),
    printableOnly: config.http.printableOnly,
    translateWanAddrs: config.translateWanAddrs,
    selection: selectionOf(config),
    useCache: config.http.useCache,
    streams: config.server && config.streamingBackend,
    discoveryMaxStale: config.http.discoveryMaxStale,
    coordinates: config.gossip.coordinates,
    enableDebug: config.http.debug,
    acl: config.acl,
  }
}

function ownHostsOf({ http, nodeName, dns }: RuntimeConfig): OwnHosts {
  const domains = [dns.domain, dns.altDomain].flatMap((domain) => (domain === '' ? [] : `.${domain}`))
  return { names: [...http.allowedHosts, nodeName, ...domains].map(hostName), isMachineName }
}

export function dnsOptionsOf(config: RuntimeConfig, backend: RpcBackend): Pick<DnsOptions, 'zone' | 'cache'> {
  const { useCache, cacheMaxAge } = config.dns
  return { zone: zoneOf(config, backend), cache: useCache ? { MaxAge: cacheMaxAge } : undefined }
}

/** Undefined if the agent has no policies. */
export function selectionOf({ dns, locality }: Pick<RuntimeConfig, 'dns' | 'locality'>): InstanceSelection | undefined {
  if (dns.selectionPolicies.length === 0) return undefined
  return { Region: locality?.Region ?? '', Zone: locality?.Zone ?? '', Policies: dns.selectionPolicies }
}

/** DNS queries carry no token, so the agent's current DNS or default token is used. */
function zoneOf(config: RuntimeConfig, { tokens }: RpcBackend): Zone {
  const { dns, datacenter, translateWanAddrs, nodeName } = config
  const selection = selectionOf(config)
  const { soa } = dns
  return {
    domain: dns.domain,
    altDomain: dns.altDomain,
    datacenter,
    nodeName,
    get token() {
      return tokens?.get('dns') || (tokens?.get('default') ?? '')
    },
    nodeTtlSeconds: dns.nodeTtlSeconds,
    serviceTtls: makeServiceTtls(dns.serviceTtlSeconds),
    selection,
    srvSelection: selection && withoutWeights(selection),
    onlyPassing: dns.onlyPassing,
    aRecordLimit: dns.aRecordLimit,
    udpAnswerLimit: dns.udpAnswerLimit,
    enableTruncate: dns.enableTruncate,
    compress: !dns.disableCompression,
    nodeMetaTxt: dns.nodeMetaTxt,
    translateWanAddrs,
    soa: { refresh: soa.refresh, retry: soa.retry, expire: soa.expire, minimum: soa.minttl },
    hasRecursors: dns.recursors.length > 0,
    allowStale: dns.allowStale,
    maxStaleMs: dns.maxStale,
  }
}

/** @param before called for each packet */
export function udpReceiver(dns: Dns, pending: PendingQueries, before?: () => void): UdpReceiver {
  return (bytes, from, port) => {
    before?.()
    const answer = dns.udp(bytes, from.host, '', from.port)
    if (answer instanceof Promise) pending.add(bytes, from, port, answer)
    else if (answer !== undefined) port.send(answer, from)
  }
}
