/** Wire structs of intentions (docs/internals/rpc.md). */
import { sourceIntention } from '../../model/config-entries/intentions.ts'
import {
  intention as fields,
  type IndexedIntentionMatches,
  type IndexedIntentions,
  type Intention,
  type IntentionMatchEntry,
  type IntentionMutation,
  type IntentionQueryCheck,
  type IntentionQueryExact,
  type IntentionQueryMatch,
  type IntentionQueryRequest,
  type IntentionRequest,
} from '../../model/mesh/intention.ts'
import { bool, type Codec, list, pointer, struct, text, textOf, WRITE_REQUEST } from '../schema.ts'
import { codecOf, extendedStruct } from './fields.ts'
import { type Consistency, QUERY_META, QUERY_OPTIONS, TO_DATACENTER } from './query.ts'

export const intention: Codec<Intention> = codecOf(fields)

const named = struct<{ Name: string }>({ Name: text })

export const intentionRequest = extendedStruct<IntentionRequest>(
  {
    ...WRITE_REQUEST,
    Op: textOf<IntentionRequest['Op']>(),
    Intention: pointer(intention),
    Mutation: pointer(
      struct<IntentionMutation>({
        ID: text,
        Destination: named,
        Source: named,
        Value: pointer(codecOf(sourceIntention)),
      }),
    ),
  },
  ['Mutation'],
)

const NAME_FIELDS = { SourceNS: text, SourceName: text, DestinationNS: text, DestinationName: text }

export const intentionQuery = extendedStruct<IntentionQueryRequest>(
  {
    ...QUERY_OPTIONS,
    ...TO_DATACENTER,
    IntentionID: text,
    Match: pointer(
      struct<IntentionQueryMatch>({
        Type: textOf<IntentionQueryMatch['Type']>(),
        Entries: list(struct<IntentionMatchEntry>({ Namespace: text, Name: text })),
      }),
    ),
    Check: pointer(struct<IntentionQueryCheck>({ ...NAME_FIELDS, SourceType: text })),
    Exact: pointer(struct<IntentionQueryExact>({ ...NAME_FIELDS, SourcePeer: text })),
  },
  ['Exact'],
)

export const indexedIntentions = struct<IndexedIntentions & Consistency>({ ...QUERY_META, Intentions: list(intention) })
export const indexedIntentionMatches = struct<IndexedIntentionMatches & Consistency>({
  ...QUERY_META,
  Matches: list(list(intention)),
})
export const intentionCheckResponse = struct<{ Allowed: boolean }>({ Allowed: bool })
