/** Reads the identity that the state records. The leader writes it (core/leader/identity.ts). */
import { IDENTITY_KEY, type IdentityRecord, parseIdentity } from '../../model/cluster/identity.ts'
import type { ReadTxn } from './engine/rows.ts'
import { systemMetadata } from './system-metadata.ts'

export function recordedIdentity(txn: ReadTxn): IdentityRecord {
  return parseIdentity(systemMetadata(txn, IDENTITY_KEY))
}
