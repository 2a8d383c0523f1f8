/** Intentions: which service may connect to which. Rows, commands, methods. */
import type { DCSpecificRequest } from './catalog.ts'
import { intentionPermission, jwtRequirement, type SourceIntention } from './config-entries/intentions.ts'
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
} from './fields.ts'
import type { QueryMeta, QueryOptions, ToDatacenter, WriteRequest } from './query.ts'
import { ZERO_TIME } from './time.ts'

export const intention = struct('Intention', {
  CreatedAt: time,
  UpdatedAt: time,
  /** A UUID, or "" where an entry of kind service-intentions names the source without one. */
  ID: string,
  Description: always(string),
  /** Always "default" or "*" in this edition, but kept as sent. */
  SourceNS: always(string),
  SourceName: always(string),
  DestinationNS: always(string),
  DestinationName: always(string),
  /** The cluster that the source is in, if it is another. */
  ...wireOmitEmpty({ SourcePeer: string }),
  SourceType: always(string),
  /** "" where permissions decide. */
  Action: string,
  ...wireOmitEmpty({ Permissions: list(intentionPermission), JWT: pointer(jwtRequirement) }),
  DefaultAddr: always(string),
  DefaultPort: always(integer),
  Meta: always(map(string)),
  /** 1 to 9, from how exact both ends are; the higher one decides. */
  Precedence: always(integer),
  Hash: bytes,
  CreateIndex: always(integer),
  ModifyIndex: always(integer),
})

export type Intention = Infer<typeof intention> & {
  /** It follows from the entry of kind service-intentions of its destination, and is changed there (core/store/mesh/intention.ts). */
  fromEntry?: true
}

/** Of which nothing was said. Shared, so never changed. */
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

/** `upsert` goes by the names of both ends, `delete` by these too where there is no ID. */
export type IntentionOp = 'create' | 'update' | 'upsert' | 'delete' | 'delete-all'

/** What leaders of 1.9 and later put into the log in place of an intention: a change to an entry of kind service-intentions. */
export interface IntentionMutation {
  ID: string
  Destination: { Name: string }
  Source: { Name: string }
  Value: SourceIntention | null
}

export interface IntentionRequest extends WriteRequest, ToDatacenter {
  Op: IntentionOp
  Intention: Intention | null
  /** In the log alone. */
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
  /** In place of an ID. */
  Exact?: IntentionQueryExact | null
}

export interface IntentionListRequest extends DCSpecificRequest {
  /**
   * Without those that follow from entries, which other datacenters take over as entries. Not given by servers that know no
   * entries of intentions.
   */
  Legacy?: boolean
}

export interface IndexedIntentions extends QueryMeta {
  Intentions: Intention[] | null
}

export interface IndexedIntentionMatches extends QueryMeta {
  /** One list for each entry asked. */
  Matches: (Intention[] | null)[] | null
}

export interface IntentionMethods {
  /** Answers the intention's id. */
  'Intention.Apply': { args: IntentionRequest; reply: string }
  'Intention.Get': { args: IntentionQueryRequest; reply: IndexedIntentions }
  'Intention.List': { args: IntentionListRequest; reply: IndexedIntentions }
  'Intention.Match': { args: IntentionQueryRequest; reply: IndexedIntentionMatches }
  'Intention.Check': { args: IntentionQueryRequest; reply: { Allowed: boolean } }
}

/** As reasons name it. */
export function intentionText(row: Intention): string {
  const from = row.SourcePeer === '' ? '' : `peer(${row.SourcePeer})/`
  const id = row.ID === '' ? '' : `ID: ${row.ID}, `
  const count = row.Permissions?.length ?? 0
  const what = count > 0 ? `Permissions: ${count}` : `Action: ${row.Action.toUpperCase()}`
  const ends = `${from}${row.SourceNS}/${row.SourceName} => ${row.DestinationNS}/${row.DestinationName}`
  return `${ends} (${id}Precedence: ${row.Precedence}, ${what})`
}
