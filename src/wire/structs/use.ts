/** Codecs of the record of use. */
import type {
  CallersRequest,
  CallerUse,
  CallerUses,
  ReportedUse,
  UnseenRequest,
  UnseenToken,
  UnseenTokens,
  UseGap,
  UseGapKind,
  UseKind,
  UseMergeRequest,
  UseMethods,
  UseNote,
  UsePage,
  UseReport,
  UseRow,
  UseVia,
} from '../../model/cluster/use.ts'
import { bool, type Codec, filled, int, list, struct, text, textOf } from '../schema.ts'
import { TO_DATACENTER } from './query.ts'

const listOf = <T>(element: Codec<T>) => filled(list(element), (): T[] => [])
const kind = textOf<UseKind>()
const via = textOf<UseVia>()
const REQUEST = { ...TO_DATACENTER, Token: text }

export const callerUse = struct<CallerUse>({
  Kind: kind,
  Name: text,
  ID: text,
  Accessor: text,
  Description: text,
  Datacenter: text,
  Node: text,
  Address: text,
  Via: via,
  FirstTime: text,
  LastTime: text,
  Index: int,
  State: textOf<CallerUse['State']>(),
})

export const useGap = struct<UseGap>({
  Kind: textOf<UseGapKind>(),
  Datacenter: text,
  Count: int,
  Nodes: listOf(text),
  Until: text,
  Error: text,
})

const COVERAGE = { Since: text, Gaps: listOf(useGap) }

export const callerUses = struct<CallerUses>({ Callers: listOf(callerUse), Omitted: int, ...COVERAGE })

export const unseenTokens = struct<UnseenTokens>({
  Tokens: listOf(struct<UnseenToken>({ AccessorID: text, NotSeenSince: text })),
  Undecided: int,
  ...COVERAGE,
})

const reportedUse = struct<ReportedUse>({
  Kind: kind,
  Name: text,
  ID: text,
  Secret: text,
  Address: text,
  Via: via,
  FirstAgeMs: int,
  LastAgeMs: int,
  Index: int,
  Found: bool,
})

const TIMES = { firstAt: int, lastAt: int }
const PAGE = {
  Rows: listOf(
    struct<UseRow>({
      kind,
      name: text,
      id: text,
      accessor: text,
      node: text,
      address: text,
      via,
      ...TIMES,
      index: int,
      found: bool,
      indexAt: int,
    }),
  ),
  Notes: listOf(struct<UseNote>({ kind: textOf<UseNote['kind']>(), name: text, ...TIMES })),
}

export const usePage = struct<UsePage>(PAGE)

export const USE_CODECS = {
  'Callers.List': {
    args: struct<CallersRequest>({ ...REQUEST, Local: bool, Of: textOf<CallersRequest['Of']>(), Name: text }),
    reply: callerUses,
  },
  'Callers.NotSeen': {
    args: struct<UnseenRequest>({ ...REQUEST, Local: bool, ForMs: int, Accessors: listOf(text) }),
    reply: unseenTokens,
  },
  'Callers.Report': {
    args: struct<UseReport>({ ...REQUEST, Node: text, Uses: listOf(reportedUse), IsFirst: bool, HasDropped: bool }),
    reply: struct<{ Keeper: string }>({ Keeper: text }),
  },
  'Callers.Confirm': {
    args: struct<UseMethods['Callers.Confirm']['args']>({ ...TO_DATACENTER, Secret: text }),
    reply: bool,
  },
  'Callers.Merge': {
    args: struct<UseMergeRequest>({ ...TO_DATACENTER, From: text, Secret: text, Epoch: text, ...PAGE }),
    reply: struct<{ Epoch: string }>({ Epoch: text }),
  },
}
