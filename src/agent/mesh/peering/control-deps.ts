/** What the leader needs to generate tokens and establish peerings, and the steps that the two share. */
import type { Log } from '../../../base/logging/log.ts'
import { refused, requirePermission } from '../../../core/methods/errors.ts'
import { type PeeringIdentity, peeringIdentity } from '../../../core/peering/identity.ts'
import { metadataError } from '../../../core/store/catalog/metadata.ts'
import type { ReadTxn } from '../../../core/store/engine/rows.ts'
import { peeringByName } from '../../../core/store/peering/peering.ts'
import type { Store } from '../../../core/store/store.ts'
import type { Host } from '../../../host/host.ts'
import { pollUntil } from '../../../host/sleep.ts'
import type { Command } from '../../../model/command.ts'
import { DELETING, type Peering, peerNameError } from '../../../model/peering/peering.ts'
import type { Authorize } from '../../acl/resolved-token.ts'
import type { RuntimeConfig } from '../../config/runtime.ts'
import type { Replica } from '../../raft/replica.ts'
import type { PeeringStreams } from './streams.ts'

const POLL_MS = 20

export interface ControlDeps {
  config: Pick<
    RuntimeConfig,
    'addresses' | 'connect' | 'datacenter' | 'locality' | 'nodeName' | 'ports' | 'rpcHoldTimeout'
  >
  /** The plain host, which adds no TLS to connections. */
  host: Pick<Host, 'now' | 'date' | 'wake' | 'random' | 'dial' | 'interfaces'>
  store: Store
  replica: Pick<Replica, 'propose'>
  authorize: Authorize
  withoutStream: PeeringStreams['withoutStream']
  /** Aborted when the agent stops. */
  stopped: AbortSignal
  log: Log
}

/** Repeat it after a wait, during which the token may have lost the permission. */
export async function authorizeWrite({ authorize }: ControlDeps, request: { Token?: string }): Promise<void> {
  requirePermission(await authorize(request.Token), 'peering', 'write', '')
}

/** @throws ConsulError with Consul's text */
export function validateRequest(request: { PeerName: string; Partition: string; Meta: Peering['Meta'] }): void {
  const { PeerName, Partition, Meta } = request
  if (!['', 'default'].includes(Partition.toLowerCase())) throw refused('Partitions are a Consul Enterprise feature')
  const nameError = peerNameError(PeerName)
  if (nameError !== undefined) throw refused(nameError)
  const metaError = metadataError('', Meta)
  if (metaError !== undefined) throw refused(`meta tags failed validation: ${metaError}`)
}

/** Waits, for at most the RPC hold timeout, for what the leader is about to write. The caller checks the outcome. */
export async function holdUntil(deps: ControlDeps, isMet: (txn: ReadTxn) => boolean): Promise<void> {
  const { host, store, config, stopped } = deps
  const polling = { intervalMs: POLL_MS, timeoutMs: config.rpcHoldTimeout, signal: stopped }
  await pollUntil(host, () => store.read(isMet), polling)
}

/** A new leader initializes the CA in the background. */
export async function awaitIdentity(deps: ControlDeps): Promise<PeeringIdentity> {
  const read = (txn: ReadTxn) => peeringIdentity(txn, deps.config.datacenter)
  await holdUntil(deps, (txn) => read(txn) !== undefined)
  const identity = deps.store.read(read)
  if (identity === undefined) throw refused('CA has not finished initializing')
  return identity
}

/** Returns the peering of that name. If it is being deleted, this waits for the name to become free. */
export async function settledPeering(deps: ControlDeps, name: string): Promise<Peering | undefined> {
  await holdUntil(deps, (txn) => peeringByName(txn, name)?.State !== DELETING)
  const row = deps.store.read((txn) => peeringByName(txn, name))
  if (row?.State !== DELETING) return row
  throw refused('cannot write to peering that is marked for deletion: try again when its imported data is removed')
}

export async function commit({ replica }: ControlDeps, command: Command): Promise<void> {
  const { result } = await replica.propose(command)
  if (result.kind === 'failed') throw refused(`failed to write peering: ${result.message}`)
}
