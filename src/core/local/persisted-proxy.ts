/** Reads a proxy's persisted central configuration. Consul omits empty fields from these files. */

import type { CentralDefaults } from '../../model/config-entries/central-config.ts'
import type { UntypedMap } from '../../model/config-entries/config-entry.ts'
import {
  accessLogsConfig,
  envoyExtension,
  exposeConfig,
  meshGatewayConfig,
  transparentProxyConfig,
} from '../../model/mesh/proxy.ts'
import { readField } from './persisted-fields.ts'
import { readObject, readObjects, readString } from './untrusted.ts'

/** `UpstreamIDConfigs` appears in files written by Consul 1.8, or if a 1.8 server supplied the defaults. */
export function readCentralDefaults(given: Record<string, unknown>): CentralDefaults {
  const upstreams = readObjects(given.UpstreamConfigs)
  const byId = readObjects(given.UpstreamIDConfigs)
  return {
    ProxyConfig: readConfig(given.ProxyConfig),
    UpstreamConfigs: upstreams.length === 0 ? null : upstreams.map(readUpstreamConfig),
    UpstreamIDConfigs: byId.length === 0 ? null : byId.map(readUpstreamIdConfig),
    MeshGateway: readField(meshGatewayConfig, given.MeshGateway),
    Expose: readField(exposeConfig, given.Expose),
    Mode: readString(given.Mode),
    TransparentProxy: readField(transparentProxyConfig, given.TransparentProxy),
    MutualTLSMode: readString(given.MutualTLSMode),
    AccessLogs: readField(accessLogsConfig, given.AccessLogs),
    EnvoyExtensions: readObjects(given.EnvoyExtensions).map((each) => readField(envoyExtension, each)),
  }
}

function readUpstreamConfig({ Upstream, Config }: Record<string, unknown>) {
  const given = readObject(Upstream)
  const Name = readString(readObject(given?.ServiceName)?.Name)
  return { Upstream: { ServiceName: { Name }, Peer: readString(given?.Peer) }, Config: readConfig(Config) }
}

function readUpstreamIdConfig({ Upstream, Config }: Record<string, unknown>) {
  return { Upstream: { ID: readString(readObject(Upstream)?.ID) }, Config: readConfig(Config) }
}

function readConfig(raw: unknown): UntypedMap | null {
  return readObject(raw) ?? null
}
