/**
 * Establishes a peering on the leader: checks the token, exchanges its secret with the peer, and only then stores the
 * peering, so that a refused token changes nothing. The stream starts when the leader sees the new secret. Source:
 * `Establish` in Consul's agent/rpc/peering/service.go, which stores the peering first.
 */
import { quoteGo } from '../../../base/go/quote.ts'
import { messageOf } from '../../../base/message-of.ts'
import { uuid } from '../../../base/random.ts'
import type { Millis } from '../../../base/text/units.ts'
import { refused } from '../../../core/methods/errors.ts'
import { dialAddresses, normalizePeerAddress, parsePeerAddress } from '../../../core/peering/addresses.ts'
import { dials, isActive, peeringByName } from '../../../core/store/peering/peering.ts'
import { certificatesIn } from '../../../host/x509/der.ts'
import { parseCertificate } from '../../../host/x509/parse.ts'
import {
  deletionOf,
  ESTABLISHING,
  type EstablishRequest,
  NO_PEERING,
  NO_SECRETS,
  PENDING,
  type Peering,
  type PeeringToken,
} from '../../../model/peering/peering.ts'
import { decodePeeringToken } from '../../../wire/json/peering-token.ts'
import {
  authorizeWrite,
  awaitIdentity,
  type ControlDeps,
  commit,
  settledPeering,
  validateRequest,
} from './control-deps.ts'
import { makeExchange } from './exchange.ts'

const ROOTS_MAX = 32
const ADDRESSES_MAX = 256
/** How long gateways may take to get a new route. A failure removes it, so another attempt would not be faster. */
const ROUTE_MS: Millis = 10_000

export async function establish(deps: ControlDeps, request: EstablishRequest): Promise<void> {
  const { config, host, store, log } = deps
  const { PeerName: Name, Meta } = request
  validateRequest(request)
  const token = readToken(request.PeeringToken)
  if (config.connect.enabled && (await awaitIdentity(deps)).serverName === token.ServerName.toLowerCase()) {
    throw refused(
      `cannot create a peering within the same cluster ${quoteGo(token.ServerName)}: use the token in the other cluster`,
    )
  }
  const before = await dialingPeering(deps, Name)
  await authorizeWrite(deps, request)
  const wanted: Peering = {
    ...NO_PEERING,
    ID: before?.ID ?? uuid(host.random),
    Name,
    Meta,
    State: ESTABLISHING,
    PeerID: token.PeerID,
    PeerCAPems: token.CA,
    PeerServerName: token.ServerName,
    Remote: token.Remote,
    ManualServerAddresses: token.ManualServerAddresses?.map(normalizePeerAddress) ?? null,
    PeerServerAddresses: token.ServerAddresses?.map(normalizePeerAddress) ?? null,
  }
  const { gateways, direct } = store.read((txn) => dialAddresses(txn, wanted))
  const exchange = makeExchange(deps, wanted, token.EstablishmentSecret)
  let secret: string | undefined
  if (gateways.length > 0) {
    const isRouted = before !== undefined && isActive(before) && before.PeerServerName === wanted.PeerServerName
    if (isRouted) secret = await exchange.through(gateways)
    if (!isRouted || !hasSameAddresses(before, wanted)) {
      secret ??= await withGatewayRoute(deps, before, wanted, () => exchange.through(gateways, ROUTE_MS))
    }
  }
  secret ??= await exchange.through(direct)
  if (secret === undefined) throw exchange.unreachable()
  // The peering may have been deleted during the exchange.
  const { ID } = (await dialingPeering(deps, Name)) ?? { ID: before === undefined ? wanted.ID : uuid(host.random) }
  await authorizeWrite(deps, request)
  const SecretsRequest = { ...NO_SECRETS, PeerID: ID, Establish: { ActiveStreamSecret: secret } }
  // The previous stream writes the same row: its peer's addresses, roots or termination would undo this write.
  await deps.withoutStream(ID, () =>
    commit(deps, { type: 'PeeringWrite', body: { Peering: { ...wanted, ID }, SecretsRequest } }),
  )
  log.info('established peering', { peer_name: Name, peer_id: ID })
}

/** @throws ConsulError with Consul's text, which never contains the secret */
function readToken(encoded: string): PeeringToken {
  let token: PeeringToken
  try {
    token = decodePeeringToken(encoded)
  } catch (error) {
    throw refused(`failed to decode token: ${messageOf(error)}`)
  }
  const roots = token.CA ?? []
  const addresses = [...(token.ManualServerAddresses ?? []), ...(token.ServerAddresses ?? [])]
  if (roots.length > ROOTS_MAX) throw refused(`peering token has more than ${ROOTS_MAX} CA certificates`)
  if (addresses.length > ADDRESSES_MAX) throw refused(`peering token has more than ${ADDRESSES_MAX} server addresses`)
  for (const pem of roots) {
    try {
      const [der] = certificatesIn(pem)
      if (der === undefined) throw new Error('no PEM-encoded data found')
      parseCertificate(der)
    } catch (error) {
      throw refused(`peering token invalid CA: ${messageOf(error)}`)
    }
  }
  if (addresses.length === 0) throw refused('peering token server addresses value is empty')
  const invalid = addresses.find((address) => parsePeerAddress(address) === undefined)
  if (invalid !== undefined) throw refused(`${invalid} is not a valid peering server address`)
  // Consul would send the secret in plaintext.
  if (roots.length === 0) throw refused('peering token CA value is empty')
  if (token.ServerName === '') throw refused('peering token server name value is empty')
  if (token.PeerID === '') throw refused('peering token peer ID value is empty')
  return token
}

async function dialingPeering(deps: ControlDeps, name: string): Promise<Peering | undefined> {
  const existing = await settledPeering(deps, name)
  if (existing === undefined || dials(existing)) return existing
  throw refused(
    `cannot create peering with name: ${quoteGo(name)}; there is an existing peering expecting to be dialed`,
  )
}

const routeOf = ({ PeerServerName, PeerServerAddresses, ManualServerAddresses }: Peering) => ({
  PeerServerName,
  PeerServerAddresses,
  ManualServerAddresses,
})

function hasSameAddresses(a: Peering, b: Peering): boolean {
  const listOf = (row: Peering) => (row.ManualServerAddresses ?? row.PeerServerAddresses ?? []).toSorted().join()
  return listOf(a) === listOf(b)
}

/**
 * Local mesh gateways learn the route to a peer from its stored peering. This stores the route for the duration of
 * `exchange`, and restores the previous state unless it returns a secret. An existing peering keeps its CA and secret.
 */
async function withGatewayRoute(
  deps: ControlDeps,
  before: Peering | undefined,
  wanted: Peering,
  exchange: () => Promise<string | undefined>,
): Promise<string | undefined> {
  const { host, store, log } = deps
  const { Name, Partition } = wanted
  const write = (Peering: Peering) => commit(deps, { type: 'PeeringWrite', body: { Peering, SecretsRequest: null } })

  async function undo(): Promise<void> {
    const current = store.read((txn) => peeringByName(txn, Name))
    if (current?.ID !== wanted.ID || !isActive(current)) return
    if (before !== undefined) return write({ ...current, ...routeOf(before), State: before.State })
    await write(deletionOf(current, host.date()))
    await commit(deps, { type: 'PeeringDelete', body: { Name, Partition } })
  }

  const base = before === undefined ? wanted : (store.read((txn) => peeringByName(txn, Name)) ?? before)
  await write({ ...base, ...routeOf(wanted), State: before !== undefined && isActive(before) ? before.State : PENDING })
  let secret: string | undefined
  try {
    secret = await exchange()
    return secret
  } finally {
    if (secret === undefined) {
      await undo().catch((error: unknown) => {
        const message = 'failed to undo an unsuccessful establishment: establish the peering again, or delete it'
        log.error(message, { peer_name: Name, error: messageOf(error) })
      })
    }
  }
}
