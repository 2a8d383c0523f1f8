/**
 * The keys of services and checks in configuration files. Source: agent/config/config.go (ServiceDefinition,
 * CheckDefinition).
 */
import { checkSettings } from '../../../model/catalog/check-settings.ts'
import { PROBE_SETTINGS } from '../../../model/catalog/conditional-tags.ts'
import { CONNECT_SETTINGS, SERVICE_SETTINGS } from '../../../model/catalog/service.ts'
import { omit } from '../../../model/field-tables.ts'
import {
  connectProxyConfig,
  exposeConfig,
  exposePath,
  meshGatewayConfig,
  transparentProxyConfig,
  upstream,
} from '../../../model/mesh/proxy.ts'
import { replaced } from '../input/shapes.ts'
import { shapeOf } from './fields.ts'

export const CHECK = replaced(
  shapeOf(checkSettings.fields, {
    id: 'string',
    name: 'string',
    notes: 'string',
    service_id: 'string',
    token: 'string',
    status: 'string',
  }),
)
CHECK.aliases = {
  serviceid: 'service_id',
  scriptargs: 'args',
  dockercontainerid: 'docker_container_id',
  tlsskipverify: 'tls_skip_verify',
  deregistercriticalserviceafter: 'deregister_critical_service_after',
}

const MESH_GATEWAY = replaced(shapeOf(meshGatewayConfig.fields))
const UPSTREAM = shapeOf(omit(upstream.fields, 'CentrallyConfigured'), { mesh_gateway: MESH_GATEWAY })
const EXPOSE = shapeOf(exposeConfig.fields, {
  port: 'int',
  paths: { kind: 'list', of: shapeOf(omit(exposePath.fields, 'ParsedFromCheck')) },
})
const PROXY = shapeOf(omit(connectProxyConfig.fields, 'EnvoyExtensions', 'AccessLogs'), {
  upstreams: { kind: 'list', of: UPSTREAM },
  mesh_gateway: MESH_GATEWAY,
  expose: EXPOSE,
  transparent_proxy: replaced(shapeOf(transparentProxyConfig.fields)),
})
const SERVICE_CONNECT = shapeOf(CONNECT_SETTINGS)

export const SERVICE = replaced(
  shapeOf(omit(SERVICE_SETTINGS, 'Service'), {
    name: 'string',
    token: 'string',
    check: CHECK,
    checks: { kind: 'list', of: CHECK },
    conditional_tags: { kind: 'list', of: shapeOf(PROBE_SETTINGS, { tag: 'string' }) },
    proxy: PROXY,
    connect: SERVICE_CONNECT,
  }),
)
SERVICE_CONNECT.fields.set('sidecar_service', SERVICE)
