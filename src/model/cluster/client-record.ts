/**
 * What a client agent keeps of its cluster across restarts, in `serf/identity.json`. Addresses are gossip addresses, as
 * in `10.0.0.1:8301`. Source: docs/internals/cluster-identity.md.
 */
import { attempt } from '../../base/attempt.ts'
import { PORT_MAX, splitHostPort } from '../../base/net/host-port.ts'
import { parseIp } from '../../base/net/ip.ts'
import { type ClusterIdentity, parseId } from './identity.ts'

/** The length of a list of addresses or names. */
export const RECORD_ENTRIES_MAX = 64
export const RECORD_CLUSTERS_MAX = 16

export interface ClientRecord extends ClusterIdentity {
  /** Where the cluster had its servers when the agent last knew a live one. */
  Servers: string[]
  /** The node names that its servers have had. Oldest first. */
  ServerNames: string[]
  /**
   * The digest of the configured join addresses that last led to the agent's own pool, or "" if none have. Release
   * 0.5.0 did not store it.
   */
  JoinList: string | undefined
  /** The addresses that those have resolved to, and all at which the cluster has had a server. Oldest first. */
  KnownAddresses: string[]
  /** The IDs of the clusters that existed beside the agent's own, or that it has left. Oldest first. */
  Rivals: string[]
  /** The IDs of the clusters that it has left for a restore of their data. */
  Superseded: string[]
  Former: FormerCluster | undefined
}

/** A cluster that the agent has left for other data because no server responded. It may only have been cut off. */
export interface FormerCluster extends ClusterIdentity {
  /** Where the agent looks for it, besides the join addresses. */
  Servers: string[]
  /** How many of its servers were a majority. */
  Quorum: number
}

/** Missing and malformed fields are empty. */
export function parseClientRecord(json: string | undefined): ClientRecord {
  const fields = objectOf(attempt(() => JSON.parse(json ?? '{}') as unknown))
  return {
    ...identityOf(fields),
    Servers: listOf(fields.Servers, isAddress),
    ServerNames: listOf(fields.ServerNames, isString),
    JoinList: isString(fields.JoinList) ? fields.JoinList : undefined,
    KnownAddresses: listOf(fields.KnownAddresses, isAddress),
    Rivals: idsOf(fields.Rivals),
    Superseded: idsOf(fields.Superseded),
    Former: formerOf(objectOf(fields.Former)),
  }
}

type Fields = Partial<Record<string, unknown>>

function objectOf(value: unknown): Fields {
  return typeof value === 'object' && value !== null ? (value as Fields) : {}
}

function identityOf({ ClusterID, DataID }: Fields): ClusterIdentity {
  return { ClusterID: parseId(ClusterID), DataID: parseId(DataID) }
}

function formerOf(fields: Fields): FormerCluster | undefined {
  const identity = identityOf(fields)
  if (identity.ClusterID === '') return undefined
  const Quorum = Number.isSafeInteger(fields.Quorum) ? Number(fields.Quorum) : 1
  return { ...identity, Servers: listOf(fields.Servers, isAddress), Quorum }
}

function idsOf(value: unknown): string[] {
  return Array.isArray(value) ? value.flatMap((each) => parseId(each) || []).slice(-RECORD_CLUSTERS_MAX) : []
}

function listOf(value: unknown, isValid: (each: unknown) => each is string): string[] {
  return Array.isArray(value) ? value.filter(isValid).slice(-RECORD_ENTRIES_MAX) : []
}

function isString(value: unknown): value is string {
  return typeof value === 'string'
}

function isAddress(value: unknown): value is string {
  const address = isString(value) ? attempt(() => splitHostPort(value)) : undefined
  return address !== undefined && parseIp(address.host) !== undefined && address.port > 0 && address.port <= PORT_MAX
}
