/** The interface of a gossip pool: its members and pool-wide operations. gossip.ts implements it. */
import type { KeyOutcome, KeyRequestParams, QueryParams, Serf, SerfEffect } from '../../core/gossip/serf.ts'
import type { Member } from '../../serve/backend.ts'

export type PoolName = 'lan' | 'wan'
export type MemberEvent = Extract<SerfEffect, { kind: 'member' }>['event']

export interface QueryResults {
  /** Members that acknowledged the query, if acks were requested. */
  acks: string[]
  responses: Map<string, Uint8Array | null>
}

export interface GossipPool {
  readonly port: number
  readonly serf: Pick<Serf, 'members' | 'member' | 'coordinate' | 'coordinateOf' | 'stats'>
  members(): Member[]
  /** The primary encryption key; undefined if gossip is unencrypted. */
  key(): Uint8Array | undefined
  /**
   * @param addresses IP addresses or names, with optional ports
   * @returns the number of nodes joined; rejects if there were none
   */
  join(addresses: readonly string[]): Promise<number>
  /** Leaves gracefully, and keeps gossiping until that has propagated. */
  leave(): Promise<void>
  forceLeave(name: string, prune: boolean): Promise<void>
  fire(name: string, payload: Uint8Array | null, coalesce: boolean): Promise<void>
  setTags(tags: Record<string, string>): Promise<void>
  /** Queries all members that match the filters. Resolves when the query times out. */
  query(params: QueryParams): Promise<QueryResults>
  /** Changes or lists the keys of all members. */
  keys(params: KeyRequestParams): Promise<KeyOutcome>
  /** Tries the members known before a restart until one responds. */
  rejoin(): void
  stop(): Promise<void>
}
