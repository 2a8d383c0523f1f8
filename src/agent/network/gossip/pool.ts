/** Types that a gossip pool (gossip.ts) shares with its parts and its users. */
import type { Millis } from '../../../base/text/units.ts'
import type { SerfEffect } from '../../../core/gossip/serf.ts'
import type { Conn } from '../../../host/host.ts'

export type PoolName = 'lan' | 'wan'
export type MemberEvent = Extract<SerfEffect, { kind: 'member' }>['event']

export interface QueryResults {
  /** Members that acknowledged the query, if acks were requested. */
  acks: string[]
  responses: Map<string, Uint8Array | null>
}

/** Carries gossip to the members that are reached by name, through mesh gateways, instead of at their addresses. */
export interface GossipTunnel {
  carries(member: string | undefined): member is string
  /** Like a UDP packet, it may be lost. */
  send(member: string, packet: Uint8Array): void
  dial(member: string, timeoutMs: Millis): Promise<Conn>
}
