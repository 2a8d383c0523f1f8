/** Decides whether an older backup holds an earlier version of the data in a new one. Only then may it be deleted. */
import type { Index } from '../../base/text/units.ts'

/** What a backup says about the cluster that took it. A string is "" if the state lacks its subject. */
export interface Origin {
  dataId: string
  index: Index
  /** The Raft IDs of the servers. */
  servers: string[]
  trustDomain: string
  /** The mesh CA's root and signing key. Unlike the trust domain, a rebuilt secondary datacenter has another. */
  signer: string
  /** When the servers' schedule of backups began. */
  schedule: string
}

/**
 * A backup by Consul or by Proconsul 0.4.0 has no data ID, and is judged by what an empty cluster creates anew. The
 * servers count last, since they may have kept their IDs when they lost their data.
 */
export function isSameData(older: Origin, newer: Origin): boolean {
  if (older.dataId !== '') return older.dataId === newer.dataId
  if (older.index > newer.index) return false
  const isKept = (mark: keyof Origin) => older[mark] !== '' && older[mark] === newer[mark]
  const isLost = (mark: keyof Origin) => older[mark] !== '' && older[mark] !== newer[mark]
  if (isKept('signer') || isKept('schedule')) return true
  if (isLost('trustDomain') || isLost('schedule')) return false
  return older.servers.some((id) => newer.servers.includes(id))
}
