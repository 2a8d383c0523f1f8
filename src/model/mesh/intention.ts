/** Intentions, which control which services may connect to each other: rows, commands and RPC methods. */
import type { DCSpecificRequest } from '../catalog/catalog.ts'
import { intentionPermission, jwtRequirement, type SourceIntention } from '../config-entries/intentions.ts'
import {
  always,
  bytes,
  type Infer,
  integer,
  list,
  map,
  pointer,
  string,
  struct,
  time,
  wireOmitEmpty,
} from '../fields.ts'
import type { QueryMeta, QueryOptions, ToDatacenter, WriteRequest } from '../query.ts'
import { ZERO_TIME } from '../time.ts'

export const intention = struct('Intention', {
  CreatedAt: time,
  UpdatedAt: time,
  /** A UUID, or "" if the intention comes from a service-intentions config entry that gives it no ID. */
  ID: string,
  Description: always(string),
  /** Always "default" or "*" outside Consul Enterprise, but stored as sent. */
  SourceNS: always(string),
  SourceName: always(string),
  DestinationNS: always(string),
  DestinationName: always(string),
  /** The peer cluster of the source, if it is remote. */
  ...wireOmitEmpty({ SourcePeer: string }),
  SourceType: always(string),
  /** "" if `Permissions` is set. */
  Action: string,
  ...wireOmitEmpty({ Permissions: list(intentionPermission), JWT: pointer(jwtRequirement) }),
  DefaultAddr: always(string),
  DefaultPort: always(integer),
  Meta: always(map(string)),
  /** 1 to 9, by how specific source and destination are. The highest match wins. */
  Precedence: always(integer),
  Hash: bytes,
  CreateIndex: always(integer),
  ModifyIndex: always(integer),
})

export type Intention = Infer<typeof intention> & {
  /**
   * Set if the intention is derived from the destination's service-intentions config entry. Changes must be made to
   * that entry (core/store/mesh/intention.ts).
   */
  fromEntry?: true
}

/** The empty intention. Frozen and shared. */
export const NO_INTENTION: Intention = Object.freeze({
  ID: '',
  Description: '',
  SourceNS: '',
  SourceName: '',
  DestinationNS: '',
  DestinationName: '',
  SourcePeer: '',
  SourceType: '',
  Action: '',
  Permissions: null,
  JWT: null,
  DefaultAddr: '',
  DefaultPort: 0,
  Meta: null,
  Precedence: 0,
  CreatedAt: ZERO_TIME,
  UpdatedAt: ZERO_TIME,
  Hash: null,
  CreateIndex: 0,
  ModifyIndex: 0,
})

/** `upsert` identifies the intention by source and destination, and so does `delete` without an ID. */
export type IntentionOp = 'create' | 'update' | 'upsert' | 'delete' | 'delete-all'

/**
 * A change to a service-intentions config entry. Since Consul 1.9, leaders write this to the Raft log instead of an
 * intention.
 */
export interface IntentionMutation {
  ID: string
  Destination: { Name: string }
  Source: { Name: string }
  Value: SourceIntention | null
}

export interface IntentionRequest extends WriteRequest, ToDatacenter {
  Op: IntentionOp
  Intention: Intention | null
  /** Only in Raft commands. */
  Mutation?: IntentionMutation | null
}

export interface IntentionMatchEntry {
  Namespace: string
  Name: string
}

export interface IntentionQueryMatch {
  Type: 'source' | 'destination'
  Entries: IntentionMatchEntry[] | null
}

export interface IntentionEnds {
  SourceNS: string
  SourceName: string
  DestinationNS: string
  DestinationName: string
}

export interface IntentionQueryCheck extends IntentionEnds {
  SourceType: string
}

export interface IntentionQueryExact extends IntentionEnds {
  SourcePeer: string
}

export interface IntentionQueryRequest extends QueryOptions, ToDatacenter {
  IntentionID?: string
  Match?: IntentionQueryMatch | null
  Check?: IntentionQueryCheck | null
  /** Looks up by source and destination instead of by ID. */
  Exact?: IntentionQueryExact | null
}

export interface IntentionListRequest extends DCSpecificRequest {
  /**
   * Omits the intentions derived from config entries, because those are replicated as config entries. Servers older
   * than service-intentions entries (Consul 1.9) do not set this flag.
   */
  Legacy?: boolean
}

export interface IndexedIntentions extends QueryMeta {
  Intentions: Intention[] | null
}

export interface IndexedIntentionMatches extends QueryMeta {
  /** One list per requested entry. */
  Matches: (Intention[] | null)[] | null
}

export interface IntentionMethods {
  /** Returns the intention's ID. */
  'Intention.Apply': { args: IntentionRequest; reply: string }
  'Intention.Get': { args: IntentionQueryRequest; reply: IndexedIntentions }
  'Intention.List': { args: IntentionListRequest; reply: IndexedIntentions }
  'Intention.Match': { args: IntentionQueryRequest; reply: IndexedIntentionMatches }
  'Intention.Check': { args: IntentionQueryRequest; reply: { Allowed: boolean } }
}

/** Formats an intention as it appears in the `Reason` of an authorization response. */
export function describeIntention(row: Intention): string {
  const from = row.SourcePeer === '' ? '' : `peer(${row.SourcePeer})/`
  const id = row.ID === '' ? '' : `ID: ${row.ID}, `
  const count = row.Permissions?.length ?? 0
  const what = count > 0 ? `Permissions: ${count}` : `Action: ${row.Action.toUpperCase()}`
  const endpoints = `${from}${row.SourceNS}/${row.SourceName} => ${row.DestinationNS}/${row.DestinationName}`
  return `${endpoints} (${id}Precedence: ${row.Precedence}, ${what})`
}
