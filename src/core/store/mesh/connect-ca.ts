/** Applies the Connect CA commands. Source: Consul's agent/consul/state/connect_ca.go. */

import type { Index } from '../../../base/text/units.ts'
import type { Result } from '../../../model/command.ts'
import type {
  CaConfiguration,
  CaLeafRequest,
  CaProviderState,
  CaRequest,
  CaRoot,
} from '../../../model/mesh/connect-ca.ts'
import type { ReadTxn, WriteTxn } from '../engine/rows.ts'
import { setTableIndex } from '../engine/table-indexes.ts'
import { CA_CONFIG_KEY, exactKey } from '../engine/tables.ts'
import { hasOtherMetadata } from '../identity.ts'
import { readIndex } from '../read-indexes.ts'

export const ROOTS_INDEX_KEY = 'connect-ca-roots'
const PROVIDER_INDEX_KEY = 'connect-ca-builtin'
/** Holds the last certificate serial number, not a Raft index. */
export const SERIAL_KEY = 'connect-ca-builtin-serial'

/** Returns the CA roots and configuration, with the higher of their two indexes. */
export function rootsAndConfig(txn: ReadTxn): { Index: Index; roots: CaRoot[]; config: CaConfiguration | undefined } {
  const config = txn.get('ca-config', CA_CONFIG_KEY)
  const Index = Math.max(txn.tableIndex(ROOTS_INDEX_KEY), config?.ModifyIndex ?? 0, readIndex(txn, 'trust domain', ''))
  return { Index, roots: [...txn.prefix('ca-roots', '')], config }
}

export function applyConnectCA(txn: WriteTxn, index: Index, body: CaRequest): Result {
  switch (body.Op) {
    case 'set-config':
      if (body.Config === null) return missing('configuration')
      if (body.Config.ModifyIndex !== 0) return setConfigCas(txn, index, body.Config)
      setConfig(txn, index, body.Config)
      return { kind: 'done' }
    case 'set-roots':
      return setRoots(txn, index, body)
    case 'set-roots-config': {
      const known = expectedIndex(txn)
      const result = setRoots(txn, index, body)
      if (result.kind !== 'bool') return result
      if (body.Config === null) return missing('configuration')
      // As in Consul, roots and configuration are written independently: one is kept if the other's CAS fails.
      const isSet = setConfigCas(txn, index, body.Config, known)
      return result.value ? isSet : result
    }
    case 'set-provider-state':
      return body.ProviderState === null ? missing('provider state') : setProviderState(txn, index, body.ProviderState)
    case 'delete-provider-state':
      if (body.ProviderState === null) return missing('provider state')
      deleteProviderState(txn, index, body.ProviderState.ID)
      return { kind: 'bool', value: true }
    case 'increment-provider-serial': {
      const serial = (txn.tableIndex(SERIAL_KEY) || txn.tableIndex(PROVIDER_INDEX_KEY)) + 1
      setTableIndex(txn, SERIAL_KEY, serial)
      return { kind: 'number', value: serial }
    }
    default:
      return { kind: 'failed', message: `Invalid CA operation '${String(body.Op)}'` }
  }
}

/**
 * Returns the Raft index, which the proposer uses to order certificates. No table index is raised: Consul 1.8.7 raises
 * one in a state store transaction that it never commits.
 */
export function applyConnectCALeaf(index: Index, body: CaLeafRequest): Result {
  if (body.Op === 'increment-index') return { kind: 'number', value: index }
  return { kind: 'failed', message: `Invalid CA operation '${String(body.Op)}'` }
}

function missing(what: string): Result {
  return { kind: 'failed', message: `missing CA ${what}` }
}

function setConfigCas(txn: WriteTxn, index: Index, config: CaConfiguration, known = expectedIndex(txn)): Result {
  const before = txn.get('ca-config', CA_CONFIG_KEY)
  const matches = (before?.ModifyIndex ?? 0) === config.ModifyIndex || config.ModifyIndex === known
  if (!matches) return { kind: 'bool', value: false }
  setConfig(txn, index, config)
  return { kind: 'bool', value: true }
}

/**
 * Returns the index that a CAS update of the CA configuration must specify. Consul 1.8 servers expect its `ModifyIndex`
 * plus one if the roots were written by the same command. Later versions expect `ModifyIndex`; their clusters are
 * recognized by having system metadata.
 */
export function expectedIndex(txn: ReadTxn): Index {
  const ModifyIndex = txn.get('ca-config', CA_CONFIG_KEY)?.ModifyIndex ?? 0
  if (ModifyIndex === 0 || ModifyIndex !== txn.tableIndex(ROOTS_INDEX_KEY)) return ModifyIndex
  return hasOtherMetadata(txn) ? ModifyIndex : ModifyIndex + 1
}

function setConfig(txn: WriteTxn, index: Index, config: CaConfiguration): void {
  const before = txn.get('ca-config', CA_CONFIG_KEY)
  txn.put('ca-config', {
    ...config,
    ClusterID: config.ClusterID || (before?.ClusterID ?? ''),
    CreateIndex: before?.CreateIndex ?? index,
    ModifyIndex: index,
  })
}

/** Replaces all roots if the table index still matches the request's. */
function setRoots(txn: WriteTxn, index: Index, { Roots, Index: seen }: CaRequest): Result {
  const roots = (Roots ?? []).filter((root) => root !== null)
  if (roots.filter(({ Active }) => Active).length !== 1) {
    return { kind: 'failed', message: 'there must be exactly one active CA' }
  }
  if (txn.tableIndex(ROOTS_INDEX_KEY) !== seen) return { kind: 'bool', value: false }
  if (roots.some(({ ID }) => ID === '')) return { kind: 'failed', message: 'Missing CA Root ID' }
  const known = new Map([...txn.prefix('ca-roots', '')].map((root) => [exactKey(root.ID), root]))
  for (const key of known.keys()) txn.delete('ca-roots', key)
  for (const root of roots) {
    const created: CaRoot = {
      ...root,
      CreateIndex: known.get(exactKey(root.ID))?.CreateIndex ?? index,
      ModifyIndex: index,
    }
    txn.put('ca-roots', created)
  }
  setTableIndex(txn, ROOTS_INDEX_KEY, index)
  return { kind: 'bool', value: true }
}

function setProviderState(txn: WriteTxn, index: Index, state: CaProviderState): Result {
  if (state.ID === '')
    return { kind: 'failed', message: 'failed updating built-in CA state: object missing primary index' }
  const before = txn.get('ca-provider-state', exactKey(state.ID))
  txn.put('ca-provider-state', { ...state, CreateIndex: before?.CreateIndex ?? index, ModifyIndex: index })
  setTableIndex(txn, PROVIDER_INDEX_KEY, index)
  return { kind: 'bool', value: true }
}

function deleteProviderState(txn: WriteTxn, index: Index, id: string): void {
  if (txn.get('ca-provider-state', exactKey(id)) === undefined) return
  txn.delete('ca-provider-state', exactKey(id))
  setTableIndex(txn, PROVIDER_INDEX_KEY, index)
}
