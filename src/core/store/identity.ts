/** Reads the identity that the state records. The leader writes it (core/leader/identity.ts). */
import { IDENTITY_KEY, type IdentityRecord, parseIdentity } from '../../model/cluster/identity.ts'
import type { ReadTxn } from './engine/rows.ts'
import { systemMetadata } from './system-metadata.ts'

export function recordedIdentity(txn: ReadTxn): IdentityRecord {
  return parseIdentity(systemMetadata(txn, IDENTITY_KEY))
}

/** Whether there is system metadata besides the identity, which alone is hidden from Consul 1.8. */
export function hasOtherMetadata(txn: ReadTxn): boolean {
  for (const { Key } of txn.prefix('system-metadata', '')) if (Key !== IDENTITY_KEY) return true
  return false
}
