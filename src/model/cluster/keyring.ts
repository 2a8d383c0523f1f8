/** The RPC that lists and changes the gossip encryption keys on all members of all pools. */
import type { QueryMeta, QueryOptions, ToDatacenter } from '../query.ts'

/** The values used on the wire. */
export type KeyringOperation = 'list' | 'install' | 'use' | 'remove'

export interface KeyringRequest extends QueryOptions, ToDatacenter {
  Operation: KeyringOperation
  /** Base64; "" for `list`. */
  Key?: string
  /** Forwarded by another server: applies only to this datacenter's LAN pool. */
  Forwarded?: boolean
  /** 0 to 5: the number of members through which each response is also relayed. */
  RelayFactor?: number
  /** For `list` only: restricts it to this datacenter's LAN pool. */
  LocalOnly?: boolean
}

/** The result for one pool. */
export interface KeyringResponse {
  WAN: boolean
  Datacenter: string
  Segment: string
  /** Errors and messages, by member. */
  Messages: Record<string, string> | null
  /** Number of members that have each base64 key. */
  Keys: Record<string, number> | null
  /** Number of members that use each key as primary. */
  PrimaryKeys: Record<string, number> | null
  NumNodes: number
  /** Why the operation did not succeed on all members, or "". */
  Error: string
}

export interface KeyringResponses extends QueryMeta {
  Responses: KeyringResponse[] | null
}

export interface KeyringMethods {
  'Internal.KeyringOperation': { args: KeyringRequest; reply: KeyringResponses }
}
