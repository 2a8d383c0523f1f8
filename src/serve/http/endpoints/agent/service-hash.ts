/**
 * The hash of a service's content, as Consul takes it of the struct that it answers with: proxies that know it from one
 * agent need not follow their registration anew at another. Source: `AgentService` in github.com/hashicorp/consul/api.
 */
import { envoyExtension, expose, meshGateway, transparentProxy } from '../../../../model/config-entries/common.ts'
import { hashOf } from '../../../../model/config-entries/content-hash.ts'
import { accessLogs } from '../../../../model/config-entries/proxy.ts'
import { boolean, integer, list, map, pointer, string, struct, untyped } from '../../../../model/fields.ts'

const upstream = struct('Upstream', {
  ...{ DestinationType: string, DestinationPartition: string, DestinationNamespace: string, DestinationPeer: string },
  ...{ DestinationName: string, Datacenter: string, LocalBindAddress: string, LocalBindPort: integer },
  ...{ LocalBindSocketPath: string, LocalBindSocketMode: string, Config: map(untyped), MeshGateway: meshGateway },
  CentrallyConfigured: boolean,
})
const proxy = struct('AgentServiceConnectProxyConfig', {
  ...{ EnvoyExtensions: list(envoyExtension), DestinationServiceName: string, DestinationServiceID: string },
  ...{ LocalServiceAddress: string, LocalServicePort: integer, LocalServiceSocketPath: string, Mode: string },
  TransparentProxy: pointer(transparentProxy),
  ...{ Config: map(untyped), Upstreams: list(upstream), MeshGateway: meshGateway },
  ...{ Expose: expose, AccessLogs: pointer(accessLogs) },
})
const agentService = struct('AgentService', {
  ...{
    Kind: string,
    ID: string,
    Service: string,
    Tags: list(string),
    Meta: map(string),
    Port: integer,
    Address: string,
  },
  ...{ SocketPath: string, TaggedAddresses: map(struct('ServiceAddress', { Address: string, Port: integer })) },
  ...{ Weights: struct('AgentWeights', { Passing: integer, Warning: integer }), EnableTagOverride: boolean },
  ...{ CreateIndex: integer, ModifyIndex: integer, ContentHash: string, Proxy: pointer(proxy) },
  Connect: pointer(struct('AgentServiceConnect', { Native: boolean, SidecarService: pointer(string) })),
  PeerName: string,
})

/** @param json the answer without its hash. A field that is not there is unset. */
export function serviceHash(json: string): string {
  return hashOf(agentService, JSON.parse(json)).toString(16)
}
