/**
 * The hash of a service's content, as Consul takes it of the struct that it answers with: proxies that know it from one
 * agent need not follow their registration anew at another. Source: `AgentService` in github.com/hashicorp/consul/api.
 */
import { envoyExtension, expose, meshGateway, transparentProxy } from '../../../../model/config-entries/common.ts'
import { hashOf } from '../../../../model/config-entries/content-hash.ts'
import { accessLogs } from '../../../../model/config-entries/proxy.ts'
import { flag, list, map, optional, struct, text, untyped, whole } from '../../../../model/fields.ts'

const upstream = struct('Upstream', {
  ...{ DestinationType: text, DestinationPartition: text, DestinationNamespace: text, DestinationPeer: text },
  ...{ DestinationName: text, Datacenter: text, LocalBindAddress: text, LocalBindPort: whole },
  ...{ LocalBindSocketPath: text, LocalBindSocketMode: text, Config: map(untyped), MeshGateway: meshGateway },
  CentrallyConfigured: flag,
})
const proxy = struct('AgentServiceConnectProxyConfig', {
  ...{ EnvoyExtensions: list(envoyExtension), DestinationServiceName: text, DestinationServiceID: text },
  ...{ LocalServiceAddress: text, LocalServicePort: whole, LocalServiceSocketPath: text, Mode: text },
  TransparentProxy: optional(transparentProxy),
  ...{ Config: map(untyped), Upstreams: list(upstream), MeshGateway: meshGateway },
  ...{ Expose: expose, AccessLogs: optional(accessLogs) },
})
const agentService = struct('AgentService', {
  ...{ Kind: text, ID: text, Service: text, Tags: list(text), Meta: map(text), Port: whole, Address: text },
  ...{ SocketPath: text, TaggedAddresses: map(struct('ServiceAddress', { Address: text, Port: whole })) },
  ...{ Weights: struct('AgentWeights', { Passing: whole, Warning: whole }), EnableTagOverride: flag },
  ...{ CreateIndex: whole, ModifyIndex: whole, ContentHash: text, Proxy: optional(proxy) },
  Connect: optional(struct('AgentServiceConnect', { Native: flag, SidecarService: optional(text) })),
  PeerName: text,
})

/** @param json the answer without its hash. A field that is not there is unset. */
export function serviceHash(json: string): string {
  return hashOf(agentService, JSON.parse(json)).toString(16)
}
