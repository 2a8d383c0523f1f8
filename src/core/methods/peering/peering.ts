/**
 * RPC methods for cluster peerings: reads stored peerings and their trust bundles, and marks peerings for deletion. The
 * leader then removes their imported data (agent/server/leader/peerings.ts). Source: Consul's
 * agent/rpc/peering/service.go.
 */

import type { Index } from '../../../base/text/units.ts'
import type { Empty } from '../../../model/catalog/catalog.ts'
import {
  DELETING,
  deletionOf,
  type Peering,
  peerNameError,
  type StreamStatus,
  type StreamView,
} from '../../../model/peering/peering.ts'
import type { ReadTxn } from '../../store/engine/rows.ts'
import { fold } from '../../store/engine/tables.ts'
import { trustBundlesFor } from '../../store/peering/exports.ts'
import {
  isActive,
  PEERING_INDEX_KEY,
  peeringByName,
  STREAM_INDEX_KEY,
  TRUST_BUNDLE_INDEX_KEY,
} from '../../store/peering/peering.ts'
import { refused, requirePermission } from '../errors.ts'
import { type MethodTable, withoutIndex } from '../table.ts'

const DONE: Empty = {}

/** Consul's agents require a `StreamStatus` on every peering. */
const NO_STREAM: StreamStatus = {
  ImportedServices: null,
  ExportedServices: null,
  LastHeartbeat: null,
  LastReceive: null,
  LastSend: null,
}

/** The leader's status of a peering by its ID, with the index of its last change. */
export type StreamLookup = (id: string) => (StreamView & { Index: Index }) | undefined

/** The reads that show more than the state. A server replaces the table's with ones that know its streams. */
export function peeringReads(lookup: StreamLookup) {
  function withStatus(txn: ReadTxn, row: Peering): { Index: Index; Peering: Peering } {
    txn.tableIndex(STREAM_INDEX_KEY)
    const view = isActive(row) ? lookup(row.ID) : undefined
    const { Index = 0, State = row.State, StreamStatus = NO_STREAM } = view ?? {}
    return { Index: Math.max(Index, row.ModifyIndex), Peering: { ...row, State, StreamStatus } }
  }

  return {
    'Peering.List': {
      kind: 'read',
      usesServerMemory: true,
      run(txn, _, authorizer) {
        requirePermission(authorizer, 'peering', 'read', '')
        const found = Array.from(txn.by('peerings-by-name', ''), (row) => withStatus(txn, row))
        return {
          Index: found.reduce((index, { Index }) => Math.max(index, Index), txn.tableIndex(PEERING_INDEX_KEY)),
          Peerings: found.map(({ Peering }) => Peering),
        }
      },
    },

    'Peering.Read': {
      kind: 'read',
      usesServerMemory: true,
      run(txn, { Name }, authorizer) {
        requirePermission(authorizer, 'peering', 'read', '')
        const Index = txn.tableIndex(PEERING_INDEX_KEY)
        const row = peeringByName(txn, Name)
        return row === undefined ? { Index, Peering: null } : withStatus(txn, row)
      },
      compared: (found) => (found.Peering === null ? withoutIndex(found) : undefined),
    },
  } satisfies Partial<MethodTable>
}

export const peeringMethods = {
  ...peeringReads(() => undefined),

  'Peering.TrustBundleRead': {
    kind: 'read',
    run(txn, { Name }, authorizer) {
      requirePermission(authorizer, 'service', 'write-any', '')
      const index = txn.tableIndex(TRUST_BUNDLE_INDEX_KEY)
      const row = txn.get('peering-trust-bundles', fold(Name))
      return { Index: row?.ModifyIndex ?? index, Bundle: row ?? null }
    },
  },

  'Peering.TrustBundleListByService': {
    kind: 'read',
    run(txn, { ServiceName, Kind }, authorizer) {
      if (ServiceName === '') throw refused('missing service name')
      requirePermission(authorizer, 'service', 'write', ServiceName)
      if (Kind !== 'mesh-gateway') return trustBundlesFor(txn, ServiceName)
      return { Index: txn.tableIndex(TRUST_BUNDLE_INDEX_KEY), Bundles: [...txn.prefix('peering-trust-bundles', '')] }
    },
  },

  'Peering.GenerateToken': { kind: 'handler' },
  'Peering.Establish': { kind: 'handler' },

  'Peering.Write': {
    kind: 'write',
    serialized: 'peering',
    propose(txn, { Peering, SecretsRequest }, authorizer, env) {
      requirePermission(authorizer, 'peering', 'write', '')
      if (Peering === null) throw refused('missing required peering body')
      const nameError = peerNameError(Peering.Name)
      if (nameError !== undefined) throw refused(nameError)
      const ID = peeringByName(txn, Peering.Name)?.ID ?? env.uuid()
      return { command: { type: 'PeeringWrite', body: { Peering: { ...Peering, ID }, SecretsRequest } } }
    },
    reply: () => DONE,
  },

  'Peering.Delete': {
    kind: 'write',
    propose(txn, { Name }, authorizer, env) {
      requirePermission(authorizer, 'peering', 'write', '')
      const before = peeringByName(txn, Name)
      if (before === undefined || before.State === DELETING) return { response: DONE }
      const Peering = deletionOf(before, env.now)
      return { command: { type: 'PeeringWrite', body: { Peering, SecretsRequest: null } } }
    },
    reply: () => DONE,
  },
} satisfies Partial<MethodTable>
