/**
 * Generates peering tokens on the leader. A token is stored only once it is known to be usable, since it replaces the
 * previous one. Source: `GenerateToken` in Consul's agent/rpc/peering/service.go.
 */
import { quoteGo } from '../../../base/go/quote.ts'
import { uuid } from '../../../base/random.ts'
import { refused } from '../../../core/methods/errors.ts'
import {
  advertisedAddresses,
  normalizePeerAddress,
  parsePeerAddress,
  serverAddresses,
} from '../../../core/peering/addresses.ts'
import { isUnreachable } from '../../../core/peering/listener-warning.ts'
import { dials } from '../../../core/store/peering/peering.ts'
import {
  deletionOf,
  type GenerateTokenRequest,
  type GenerateTokenResponse,
  NO_PEERING,
  NO_SECRETS,
  type Peering,
  TERMINATED,
} from '../../../model/peering/peering.ts'
import { encodePeeringToken } from '../../../wire/json/peering-token.ts'
import {
  authorizeWrite,
  awaitIdentity,
  type ControlDeps,
  commit,
  holdUntil,
  settledPeering,
  validateRequest,
} from './control-deps.ts'

export async function generateToken(deps: ControlDeps, request: GenerateTokenRequest): Promise<GenerateTokenResponse> {
  const { config, host, log } = deps
  validateRequest(request)
  const manual = request.ServerExternalAddresses?.map(normalizePeerAddress) ?? []
  const invalid = manual.find((address) => parsePeerAddress(address) === undefined)
  if (invalid !== undefined) throw refused(`${invalid} is not a valid peering server address`)
  if (!config.connect.enabled) {
    throw refused("connect.enabled must be set to true in the server's configuration when generating peering tokens")
  }
  if (config.ports.grpcTls <= 0) {
    throw refused('TLS for gRPC must be enabled when generating peering tokens: set ports.grpc_tls to a free port')
  }
  const { serverName, roots } = await awaitIdentity(deps)
  const { addresses, throughGateways } = await ownAddresses(deps)
  const Peering = await acceptingPeering(deps, request)
  const EstablishmentSecret = uuid(host.random)
  const SecretsRequest = { ...NO_SECRETS, PeerID: Peering.ID, GenerateToken: { EstablishmentSecret } }
  await commit(deps, { type: 'PeeringWrite', body: { Peering, SecretsRequest } })
  const warning = listenerWarning(deps, manual.length > 0 || throughGateways)
  if (warning !== undefined) log.warn(warning, { peer_name: Peering.Name })
  const PeeringToken = encodePeeringToken({
    CA: roots,
    ManualServerAddresses: manual.length > 0 ? manual : null,
    ServerAddresses: addresses,
    ServerName: serverName,
    PeerID: Peering.ID,
    EstablishmentSecret,
    Remote: { Partition: '', Datacenter: config.datacenter, Locality: config.locality ?? null },
  })
  return { PeeringToken, Warnings: warning === undefined ? null : [warning] }
}

async function ownAddresses(deps: ControlDeps) {
  // A new leader registers the servers in the background.
  await holdUntil(deps, (txn) => serverAddresses(txn).some(({ node }) => node === deps.config.nodeName))
  const found = deps.store.read(advertisedAddresses)
  if (found.addresses.length > 0) return found
  throw refused(
    found.throughGateways
      ? 'servers are configured to PeerThroughMeshGateways, but no mesh gateway instances are registered'
      : 'a grpc bind port must be specified in the configuration for all servers',
  )
}

/** A peering that the peer has terminated is replaced by a new one, so that its secrets do not become valid again. */
async function acceptingPeering(deps: ControlDeps, request: GenerateTokenRequest): Promise<Peering> {
  const { PeerName: Name, Meta } = request
  const existing = await settledPeering(deps, Name)
  await authorizeWrite(deps, request)
  if (existing === undefined) return { ...NO_PEERING, ID: uuid(deps.host.random), Name, Meta }
  if (dials(existing)) {
    throw refused(`cannot create peering with name: ${quoteGo(Name)}; there is already an established peering`)
  }
  if (existing.State !== TERMINATED) return existing
  const Peering = deletionOf(existing, deps.host.date())
  await commit(deps, { type: 'PeeringWrite', body: { Peering, SecretsRequest: null } })
  return acceptingPeering(deps, request)
}

/** @param isProxied the token names load balancers or gateways, which may run on this machine */
function listenerWarning({ config, host, store }: ControlDeps, isProxied: boolean): string | undefined {
  const own = store.read(serverAddresses).find(({ node }) => node === config.nodeName)
  const advertised = own && parsePeerAddress(own.address)?.host
  if (isProxied || advertised === undefined) return undefined
  const { grpcTls: bound } = config.addresses
  if (!isUnreachable({ bound, advertised, local: host.interfaces().map(({ address }) => address) })) return undefined
  return (
    `the peering token names ${own!.address}, but the gRPC TLS port of server ${config.nodeName} listens only on ` +
    `${bound.join(', ')}: set addresses.grpc_tls on all servers, or pass the addresses at which the peer can reach them`
  )
}
