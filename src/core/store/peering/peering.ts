/**
 * The rules of the log commands about peerings: who the other clusters are, what they prove themselves with, and whom their
 * certificates are signed by. What they share are registrations (peer-view.ts). Source: Consul's
 * agent/consul/state/peering.go.
 */
import type { Index } from '../../../base/units.ts'
import { uuidFault } from '../../../base/uuid.ts'
import type { Result } from '../../../model/command.ts'
import {
  DELETING,
  PEERING_STATES,
  PENDING,
  type Peering,
  type PeeringSecrets,
  type PeeringSecretsRequest,
  type PeeringTrustBundle,
  type PeeringWriteRequest,
  type ProtoTime,
  type RemoteCluster,
  TERMINATED,
} from '../../../model/peering.ts'
import { setCounter } from '../engine/counters.ts'
import type { ReadTxn, WriteTxn } from '../engine/rows.ts'
import { fold } from '../engine/tables.ts'

export const PEERING_COUNTER = 'peering'
export const TRUST_BUNDLE_COUNTER = 'peering-trust-bundles'

const DONE: Result = { kind: 'done' }
const failed = (message: string): Result => ({ kind: 'failed', message })

export function peeringByName(txn: ReadTxn, name: string): Peering | undefined {
  for (const row of txn.by('peerings-by-name', `${fold(name)}\0`)) return row
  return undefined
}

export function peeringNames(txn: ReadTxn): string[] {
  return Array.from(txn.by('peerings-by-name', ''), ({ Name }) => Name)
}

/** Whether it is neither ended nor being removed. */
export function isActive({ State, DeletedAt }: Peering): boolean {
  return State !== TERMINATED && !isSet(DeletedAt)
}

const isSet = (time: ProtoTime | null): boolean => time !== null && (time.Seconds !== 0 || time.Nanos !== 0)
const isSaid = (remote: RemoteCluster | null): boolean =>
  remote !== null && [remote.Partition, remote.Datacenter, remote.Locality?.Region, remote.Locality?.Zone].some(Boolean)

/** Whether this cluster connects to the other one, by a token that the other made. */
function dials({ PeerServerAddresses, ManualServerAddresses }: Peering): boolean {
  return Boolean(PeerServerAddresses?.length || ManualServerAddresses?.length)
}

function put(txn: WriteTxn, index: Index, row: Peering): void {
  txn.put('peerings', row)
  setCounter(txn, PEERING_COUNTER, index)
}

export function applyPeeringWrite(txn: WriteTxn, index: Index, body: PeeringWriteRequest): Result {
  const wanted = body.Peering
  const fault = wanted === null ? 'Missing Peering ID' : peeringFault(wanted)
  if (wanted === null || fault !== undefined) return failed(fault!)
  const before = peeringByName(txn, wanted.Name)
  if (before !== undefined) {
    const conflict = conflictOf(before, wanted)
    if (conflict !== undefined) return failed(conflict)
    if (!isActive(before) && isRepeated(before.State, wanted.State)) return DONE
    if (before.State === DELETING) return failed('cannot write to peering that is marked for deletion')
  } else if (txn.get('peerings', fold(wanted.ID)) !== undefined) {
    return failed(`A peering already exists with the ID "${wanted.ID}" and a different name`)
  } else if (!isActive(wanted)) return failed('cannot create a new peering marked for deletion')
  const row: Peering = {
    ...wanted,
    State: wanted.State === 0 ? (before?.State ?? PENDING) : wanted.State,
    Remote: before !== undefined && isSaid(before.Remote) && !isSaid(wanted.Remote) ? before.Remote : wanted.Remote,
    StreamStatus: before === undefined ? wanted.StreamStatus : null,
    CreateIndex: before?.CreateIndex ?? index,
    ModifyIndex: index,
  }
  if (!isActive(row)) txn.delete('peering-secrets', fold(row.ID))
  put(txn, index, row)
  const refused = writeSecrets(txn, body.SecretsRequest)
  return refused === undefined ? DONE : failed(`failed to write peering establishment secret: ${refused}`)
}

function peeringFault({ ID, Name, State, DeletedAt }: Peering): string | undefined {
  if (ID === '') return 'Missing Peering ID'
  if (Name === '') return 'Missing Peering Name'
  if (State === DELETING && !isSet(DeletedAt)) return 'Missing deletion time for peering in deleting state'
  if (State !== DELETING && isSet(DeletedAt)) {
    return `Unexpected state for peering with deletion time: ${PEERING_STATES[State] ?? PEERING_STATES[0]}`
  }
  const fault = uuidFault(ID)
  return fault === undefined ? undefined : `failed peering lookup: ${fault}`
}

function conflictOf(before: Peering, wanted: Peering): string | undefined {
  if (dials(before) !== dials(wanted)) {
    return `Cannot switch peering dialing mode from ${dials(before)} to ${dials(wanted)}`
  }
  if (before.ID === wanted.ID) return undefined
  return `A peering already exists with the name "${wanted.Name}" and a different ID "${before.ID}"`
}

/** Whether it is over already in the way that is asked for, or further on that way. */
function isRepeated(before: number, wanted: number): boolean {
  return wanted === TERMINATED || (wanted === DELETING && before === DELETING)
}

/** Only of a peering that is marked for deletion, or ended. */
export function applyPeeringDelete(txn: WriteTxn, index: Index, name: string): Result {
  const before = peeringByName(txn, name)
  if (before === undefined) return DONE
  if (isActive(before)) return failed('cannot delete a peering without first marking for deletion')
  txn.delete('peerings', fold(before.ID))
  setCounter(txn, PEERING_COUNTER, index)
  return DONE
}

/** The other cluster ended it. */
export function applyPeeringTerminate(txn: WriteTxn, index: Index, id: string): Result {
  const fault = uuidFault(id)
  if (fault !== undefined) return failed(`failed to read peering "${id}": ${fault}`)
  const before = txn.get('peerings', fold(id))
  if (before !== undefined) put(txn, index, { ...before, State: TERMINATED, ModifyIndex: index })
  return DONE
}

/** What the other cluster's certificates are signed by; the peering has a copy, for calls to that cluster's servers. */
export function applyTrustBundleWrite(txn: WriteTxn, index: Index, bundle: PeeringTrustBundle | null): Result {
  if (bundle === null || bundle.PeerName === '') return failed('missing peer name')
  const peering = peeringByName(txn, bundle.PeerName)
  if (peering === undefined) {
    return failed(`cannot write peering trust bundle for unknown peering ${bundle.PeerName}`)
  }
  if (peering.State === DELETING) return failed('cannot write to peering that is marked for deletion')
  const PeerCAPems = (bundle.RootPEMs ?? []).map((pem) => (pem === '' || pem.endsWith('\n') ? pem : `${pem}\n`))
  put(txn, index, { ...peering, PeerCAPems, ModifyIndex: index })
  const before = txn.get('peering-trust-bundles', fold(bundle.PeerName))
  txn.put('peering-trust-bundles', { ...bundle, CreateIndex: before?.CreateIndex ?? index, ModifyIndex: index })
  setCounter(txn, TRUST_BUNDLE_COUNTER, index)
  return DONE
}

export function applyTrustBundleDelete(txn: WriteTxn, index: Index, name: string): Result {
  if (txn.get('peering-trust-bundles', fold(name)) === undefined) return DONE
  txn.delete('peering-trust-bundles', fold(name))
  setCounter(txn, TRUST_BUNDLE_COUNTER, index)
  return DONE
}

export function applyPeeringSecrets(txn: WriteTxn, body: PeeringSecretsRequest): Result {
  const refused = writeSecrets(txn, body)
  return refused === undefined ? DONE : failed(`failed to write peering secret: ${refused}`)
}

/**
 * A token holds a secret to establish the peering with. It is exchanged for one that streams are opened with, which is
 * pending until the first stream: only then an earlier one ends. @returns why it cannot be
 */
function writeSecrets(txn: WriteTxn, request: PeeringSecretsRequest | null): string | undefined {
  if (request === null) return undefined
  const { PeerID, GenerateToken, ExchangeSecret, PromotePending, Establish } = request
  const asked =
    GenerateToken?.EstablishmentSecret ??
    ExchangeSecret?.PendingStreamSecret ??
    PromotePending?.ActiveStreamSecret ??
    Establish?.ActiveStreamSecret
  if (asked === undefined) return undefined
  if (PeerID === '') return 'invalid secret write request: missing peer ID'
  if (asked === '') return 'invalid secret write request: missing secret ID'
  const fault = uuidFault(PeerID)
  if (fault !== undefined) return `failed to read peering by id: ${fault}`
  const peering = txn.get('peerings', fold(PeerID))
  if (peering === undefined) return `unknown peering "${PeerID}" for secret`
  const put = (secrets: Pick<PeeringSecrets, 'Establishment' | 'Stream'>) =>
    txn.put('peering-secrets', { PeerID, ...secrets })
  if (dials(peering)) {
    if (Establish === null) return 'invalid request type when persisting stream secret for dialing peer'
    put({ Establishment: null, Stream: { ActiveSecretID: asked, PendingSecretID: '' } })
    return undefined
  }
  if (Establish !== null) return 'an accepting peer should not have called Establish RPC'
  if (PromotePending === null) {
    const secretFault = uuidFault(asked)
    if (secretFault !== undefined) return `failed to check peering secret ID: ${secretFault}`
    if (isUsed(txn, asked)) return 'peering secret is already in use, retry the operation'
  }
  const before = txn.get('peering-secrets', fold(PeerID))
  const { Establishment = null, Stream = null } = before ?? {}
  if (GenerateToken !== null) {
    put({ Establishment: { SecretID: asked }, Stream })
    return undefined
  }
  if (before === undefined) {
    return ExchangeSecret !== null
      ? 'cannot exchange peering secret: no known secrets for peering'
      : 'cannot promote pending secret: no known secrets for peering'
  }
  if (ExchangeSecret !== null) {
    if (!Establishment?.SecretID) return 'invalid establishment secret: peering was already established'
    if (Establishment.SecretID !== ExchangeSecret.EstablishmentSecret) return 'invalid establishment secret'
    put({
      Establishment: null,
      Stream: { ActiveSecretID: Stream?.ActiveSecretID ?? '', PendingSecretID: asked },
    })
    return undefined
  }
  if ((Stream?.PendingSecretID ?? '') !== asked) return 'invalid pending stream secret'
  put({ Establishment, Stream: { ActiveSecretID: asked, PendingSecretID: '' } })
  return undefined
}

/** Whether a secret that this cluster made has been given out already. Peerings are few. */
function isUsed(txn: ReadTxn, secret: string): boolean {
  const wanted = fold(secret)
  for (const { PeerID, Establishment, Stream } of txn.prefix('peering-secrets', '')) {
    const given = [Establishment?.SecretID, Stream?.PendingSecretID, Stream?.ActiveSecretID]
    if (!given.some((id) => id !== undefined && fold(id) === wanted)) continue
    const peering = txn.get('peerings', fold(PeerID))
    if (peering === undefined || !dials(peering)) return true
  }
  return false
}
