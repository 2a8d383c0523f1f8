/** Reads the persisted defaults that config entries last gave a proxy. Consul omits empty fields from these files. */

import type { CentralDefaults } from '../../model/config-entries/central-config.ts'
import type { UntypedMap } from '../../model/config-entries/config-entry.ts'
import {
  accessLogsConfig,
  envoyExtension,
  exposeConfig,
  meshGatewayConfig,
  transparentProxyConfig,
} from '../../model/proxy.ts'
import { readField } from './persisted-fields.ts'
import { readObject, readObjects, text } from './untrusted.ts'

/** `UpstreamIDConfigs` stands in files of 1.8, and where a server of that version answered. */
export function readCentralDefaults(given: Record<string, unknown>): CentralDefaults {
  const upstreams = readObjects(given.UpstreamConfigs)
  const byId = readObjects(given.UpstreamIDConfigs)
  return {
    ProxyConfig: readConfig(given.ProxyConfig),
    UpstreamConfigs: upstreams.length === 0 ? null : upstreams.map(readUpstreamConfig),
    UpstreamIDConfigs: byId.length === 0 ? null : byId.map(readUpstreamIdConfig),
    MeshGateway: readField(meshGatewayConfig, given.MeshGateway),
    Expose: readField(exposeConfig, given.Expose),
    Mode: text(given.Mode),
    TransparentProxy: readField(transparentProxyConfig, given.TransparentProxy),
    MutualTLSMode: text(given.MutualTLSMode),
    AccessLogs: readField(accessLogsConfig, given.AccessLogs),
    EnvoyExtensions: readObjects(given.EnvoyExtensions).map((each) => readField(envoyExtension, each)),
  }
}

function readUpstreamConfig({ Upstream, Config }: Record<string, unknown>) {
  const given = readObject(Upstream)
  const Name = text(readObject(given?.ServiceName)?.Name)
  return { Upstream: { ServiceName: { Name }, Peer: text(given?.Peer) }, Config: readConfig(Config) }
}

function readUpstreamIdConfig({ Upstream, Config }: Record<string, unknown>) {
  return { Upstream: { ID: text(readObject(Upstream)?.ID) }, Config: readConfig(Config) }
}

function readConfig(raw: unknown): UntypedMap | null {
  return readObject(raw) ?? null
}
