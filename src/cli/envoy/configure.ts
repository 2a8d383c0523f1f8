/** Collects the input of Envoy's bootstrap configuration from the flags, the environment and the agent. */
import { ApiError, type Consul } from '../../api/index.ts'
import { messageOf } from '../../base/message-of.ts'
import { readToken } from '../../client/credentials.ts'
import type { BootstrapOptions, HostPort, PrometheusOptions } from '../../core/xds/bootstrap/options.ts'
import { accessLogs } from '../../core/xds/common/access-logs.ts'
import { interfaces } from '../../host/net/interfaces.ts'
import type { Io } from '../command.ts'
import { sidecarOf } from '../sidecar.ts'
import type { EnvoyFlags } from './flags.ts'
import { gatewayAddress, gatewayDefinition } from './gateway.ts'
import { fetchRegistration, gatewayOf, type Registration } from './registration.ts'
import { resolveAddress, xdsAddress } from './xds-address.ts'

const NO_ACCESS_LOG = '/dev/null'

/** Also registers the gateway, if the flags say so. */
export async function configure(
  consul: Consul,
  flags: EnvoyFlags,
  io: Io,
  debug: (message: string) => void,
): Promise<BootstrapOptions> {
  const admin = await resolveAddress('-admin-bind', flags['admin-bind'] ?? 'localhost:19000')
  const prometheus = prometheusOptions(flags)
  const xds = await xdsAddress(consul, flags, io)
  debug(`xDS address: ${JSON.stringify(xds.agent)}, ${xds.agentCa === undefined ? 'plaintext' : 'TLS'}`)
  const token = readToken({ token: flags.token, tokenFile: flags['token-file'] }, io.env) ?? ''
  if (token === '' && (await needsToken(consul)))
    io.err('No ACL token was provided to Envoy, but ACLs are enabled. Pass a token with service:write on the service.')

  const proxyId = flags.register ? await registerGateway(consul, flags, io) : await findProxy(consul, flags)
  debug(`proxy ID: ${proxyId}`)
  const registration = await fetchRegistration(consul, proxyId, flags['node-name'])
  const destination = registration.Proxy?.DestinationServiceName
  const config = flags['no-central-config'] ? {} : (registration.Proxy?.Config ?? {})
  debug(`keys of Proxy.Config: ${Object.keys(config).join(', ') || 'none'}`)

  const adminAccessLogPath = flags['admin-access-log-path'] || NO_ACCESS_LOG
  if (adminAccessLogPath !== NO_ACCESS_LOG)
    io.err('-admin-access-log-path is deprecated. Configure AccessLogs in proxy-defaults, which take precedence.')
  return {
    proxyId,
    token,
    admin,
    prometheus,
    config,
    adminAccessLogPath,
    env: io.env,
    ...xds,
    nodeName: flags['node-name'] ?? '',
    cluster: destination || (flags.gateway ? flags.service || registration.Service : proxyId),
    service: destination || registration.Service,
    namespace: registration.Namespace ?? '',
    partition: registration.Partition ?? '',
    datacenter: registration.Datacenter ?? '',
    adminAccessLogs: accessLogs(registration.Proxy?.AccessLogs),
    ready: readyAddress(flags, registration),
    omitDeprecatedTags: flags['omit-deprecated-tags'] ?? false,
  }
}

/** Whether ACLs are enabled and the agent has no default token. */
function needsToken(consul: Consul): Promise<boolean> {
  return consul.acl.tokens.self().then(
    ({ SecretID }) => SecretID === 'anonymous',
    (error) => error instanceof ApiError && error.status === 403,
  )
}

async function findProxy(consul: Consul, flags: EnvoyFlags): Promise<string> {
  if (flags['proxy-id']) return flags['proxy-id']
  return flags['sidecar-for'] ? sidecarOf(consul, flags['sidecar-for']) : gatewayOf(consul, `${flags.gateway}-gateway`)
}

async function registerGateway(consul: Consul, flags: EnvoyFlags, io: Io): Promise<string> {
  const definition = gatewayDefinition(flags, interfaces())
  await consul.agent.registerService(definition).catch((error) => {
    throw new Error(`Error registering service ${JSON.stringify(definition.Name)}: ${messageOf(error)}`)
  })
  if (!flags.bootstrap) io.out(`Registered service: ${definition.Name}`)
  return definition.ID!
}

function readyAddress(flags: EnvoyFlags, { Kind }: Registration): HostPort | undefined {
  const { 'envoy-ready-bind-address': host, 'envoy-ready-bind-port': port } = flags
  if (host && port) return { host, port }
  // An ingress gateway may have no other listener, so its health check connects to this one.
  if (flags['node-name'] ? Kind !== 'ingress-gateway' : flags.gateway !== 'ingress') return undefined
  const { Address, Port } = gatewayAddress('address', flags.address, interfaces())
  return { host: Address || '127.0.0.1', port: Port }
}

function prometheusOptions(flags: EnvoyFlags): PrometheusOptions {
  const port = flags['prometheus-backend-port']
  if (port && !(/^\d+$/.test(port) && Number(port) <= 65_535))
    throw new Error(`Invalid -prometheus-backend-port: ${JSON.stringify(port)} is not a port`)
  return {
    scrapePath: flags['prometheus-scrape-path'] || '/metrics',
    backendPort: port ? Number(port) : undefined,
    caFile: flags['prometheus-ca-file'] ?? '',
    caPath: flags['prometheus-ca-path'] ?? '',
    certFile: flags['prometheus-cert-file'] ?? '',
    keyFile: flags['prometheus-key-file'] ?? '',
  }
}
