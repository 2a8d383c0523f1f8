/** The rules of the log command Intention, and the reads. Source: Consul's agent/consul/state/intention.go. */

import { byteKey } from '../../../base/text.ts'
import type { Index } from '../../../base/units.ts'
import type { Result } from '../../../model/command.ts'
import { WILDCARD } from '../../../model/config-entries/config-entry.ts'
import type {
  Intention,
  IntentionMatchEntry,
  IntentionMutation,
  IntentionQueryExact,
  IntentionQueryMatch,
  IntentionRequest,
} from '../../../model/intention.ts'
import { precedenceOf } from '../../../model/intention-rules.ts'
import { CONFIG_ENTRIES, INTENTION_FORMAT } from '../../../model/system-metadata.ts'
import { setCounter } from '../engine/counters.ts'
import type { ReadTxn, WriteTxn } from '../engine/rows.ts'
import { fold, intentionEndPrefix, intentionEndsPrefix } from '../engine/tables.ts'
import { systemMetadata } from '../system-metadata.ts'
import { CONFIG_COUNTER, deleteEntry, upsertEntry } from './config-entry.ts'
import { finishMigration, INTENTION_COUNTER, isKeptInEntry, mutated } from './service-intentions.ts'

export function applyIntention(txn: WriteTxn, index: Index, request: IntentionRequest): Result {
  const { Op, Intention: asked, Mutation } = request
  if (Mutation !== null && Mutation !== undefined) return applyMutation(txn, index, Op, Mutation)
  switch (Op) {
    case 'create':
    case 'update':
      return setIntention(txn, index, asked)
    case 'delete': {
      const before = asked === null ? undefined : txn.get('intentions', fold(asked.ID))
      if (before === undefined) return { kind: 'done' }
      if (before.fromEntry) return { kind: 'failed', message: keptInEntry(before.DestinationName) }
      txn.delete('intentions', fold(before.ID))
      setCounter(txn, INTENTION_COUNTER, index)
      return { kind: 'done' }
    }
    case 'delete-all':
      return finishMigration(txn, index)
    default:
      return { kind: 'failed', message: `Invalid Intention operation '${String(Op)}'` }
  }
}

/** @throws ConsulError refused */
function applyMutation(txn: WriteTxn, index: Index, Op: IntentionRequest['Op'], mutation: IntentionMutation): Result {
  if (systemMetadata(txn, INTENTION_FORMAT) !== CONFIG_ENTRIES) {
    return { kind: 'failed', message: 'intentions are not kept in service-intentions entries yet' }
  }
  const change = mutated(txn, Op, mutation)
  if (change === undefined) return { kind: 'done' }
  if ('failed' in change) return { kind: 'failed', message: change.failed }
  if ('put' in change) upsertEntry(txn, index, change.put)
  else deleteEntry(txn, index, { Kind: 'service-intentions', Name: change.remove })
  return { kind: 'done' }
}

/** Who leads proposes such a change as one of the entry (core/methods/intention.ts). */
function keptInEntry(destination: string): string {
  return `intentions to "${destination}" are kept in their service-intentions entry`
}

function setIntention(txn: WriteTxn, index: Index, asked: Intention | null): Result {
  if (asked === null || asked.ID === '') return { kind: 'failed', message: 'Missing Intention ID' }
  if (isKeptInEntry(txn, asked.DestinationName)) return { kind: 'failed', message: keptInEntry(asked.DestinationName) }
  const Precedence = precedenceOf(asked)
  const before = txn.get('intentions', fold(asked.ID))
  const duplicate = duplicateOf(txn, asked)
  if (duplicate !== undefined) return { kind: 'failed', message: duplicate }
  txn.put('intentions', {
    ...asked,
    Precedence,
    Meta: asked.Meta ?? {},
    CreatedAt: before?.CreatedAt ?? asked.CreatedAt,
    CreateIndex: before?.CreateIndex ?? index,
    ModifyIndex: index,
  })
  setCounter(txn, INTENTION_COUNTER, index)
  return { kind: 'done' }
}

/** There can be one between two services. @returns what to say when there is another */
export function duplicateOf(txn: ReadTxn, asked: Intention): string | undefined {
  for (const other of txn.by('intentions-by-ends', intentionEndsPrefix(asked))) {
    if (other.ID !== asked.ID && other.SourcePeer === asked.SourcePeer) {
      return `duplicate intention found: ${described(other)}`
    }
  }
  return undefined
}

function described(row: Intention): string {
  const source = `${row.SourceNS}/${row.SourceName}`
  const destination = `${row.DestinationNS}/${row.DestinationName}`
  return `${row.Action.toUpperCase()} ${source} => ${destination} (ID: ${row.ID}, Precedence: ${row.Precedence})`
}

/** Of every read of intentions, at least 1. Once they are all in entries, it moves with any entry, as in Consul. */
function intentionIndex(txn: ReadTxn): Index {
  const inEntries = systemMetadata(txn, INTENTION_FORMAT) === CONFIG_ENTRIES
  return Math.max(1, txn.counter(inEntries ? CONFIG_COUNTER : INTENTION_COUNTER))
}

export function intentionById(txn: ReadTxn, id: string): { Index: Index; Intention: Intention | undefined } {
  return { Index: intentionIndex(txn), Intention: txn.get('intentions', fold(id)) }
}

export function intentionBetween(
  txn: ReadTxn,
  ends: IntentionQueryExact,
): { Index: Index; Intention: Intention | undefined } {
  const between = [...txn.by('intentions-by-ends', intentionEndsPrefix(ends))]
  return {
    Index: intentionIndex(txn),
    Intention: between.find(({ SourcePeer }) => fold(SourcePeer) === fold(ends.SourcePeer)),
  }
}

/** All, the one that decides first. @param legacy only those that are rows of their own */
export function intentions(txn: ReadTxn, legacy = false): { Index: Index; Intentions: Intention[] } {
  const Index = intentionIndex(txn)
  const all = [...txn.prefix('intentions', '')]
  return { Index, Intentions: (legacy ? all.filter((row) => !row.fromEntry) : all).sort(byPrecedence) }
}

/** For each entry those that concern it at that end, the one that decides first; null where there is none. */
export function matchingIntentions(
  txn: ReadTxn,
  { Type, Entries }: IntentionQueryMatch,
): { Index: Index; Matches: (Intention[] | null)[] } {
  const Matches = (Entries ?? []).map((entry) => {
    const found = coveringEnds(entry).flatMap((end) =>
      Type === 'source' ? fromSource(txn, end, entry.Name) : toDestination(txn, end),
    )
    return found.length === 0 ? null : found.sort(byPrecedence)
  })
  return { Index: intentionIndex(txn), Matches }
}

/** Of the matches of the destination, in the same order, those whose source is this one or a wildcard. */
export function intentionsCovering(
  txn: ReadTxn,
  source: IntentionMatchEntry,
  destination: IntentionMatchEntry,
): Intention[] {
  const found: Intention[] = []
  for (const end of coveringEnds(destination)) {
    const to = { DestinationNS: end.Namespace, DestinationName: end.Name }
    for (const SourceNS of new Set([WILDCARD, source.Namespace])) {
      for (const SourceName of new Set([WILDCARD, source.Name])) {
        for (const row of txn.by('intentions-by-ends', intentionEndsPrefix({ ...to, SourceNS, SourceName }))) {
          if (row.SourceNS === SourceNS && row.SourceName === SourceName && hasDestination(row, end)) found.push(row)
        }
      }
    }
  }
  return found.sort(byPrecedence)
}

/** The ends under which intentions for a service are stored, from the widest wildcard to its own name. */
function coveringEnds({ Namespace, Name }: IntentionMatchEntry): IntentionMatchEntry[] {
  const ends = [{ Namespace: WILDCARD, Name: WILDCARD }]
  if (Namespace === WILDCARD) return ends
  ends.push({ Namespace, Name: WILDCARD })
  if (Name !== WILDCARD) ends.push({ Namespace, Name })
  return ends
}

function toDestination(txn: ReadTxn, end: IntentionMatchEntry): Intention[] {
  const rows = txn.by('intentions-by-ends', intentionEndPrefix(end.Namespace, end.Name))
  return [...rows].filter((row) => hasDestination(row, end))
}

/** @param spelled the sources of an entry match only in the same case */
function fromSource(txn: ReadTxn, end: IntentionMatchEntry, spelled: string): Intention[] {
  const prefix = intentionEndPrefix(end.Namespace, end.Name)
  return [...txn.by('intentions-by-source', prefix)].filter(
    ({ SourceNS, SourceName, fromEntry }) =>
      intentionEndPrefix(SourceNS, SourceName) === prefix &&
      (!fromEntry || SourceName === WILDCARD || SourceName === spelled),
  )
}

/** A prefix alone does not tell: names may contain the separator of keys. */
function hasDestination(row: Intention, { Namespace, Name }: IntentionMatchEntry): boolean {
  return intentionEndPrefix(row.DestinationNS, row.DestinationName) === intentionEndPrefix(Namespace, Name)
}

function byPrecedence(a: Intention, b: Intention): number {
  return (
    b.Precedence - a.Precedence ||
    byBytes(a.SourcePeer, b.SourcePeer) ||
    byBytes(a.SourceNS, b.SourceNS) ||
    byBytes(a.SourceName, b.SourceName) ||
    byBytes(a.DestinationNS, b.DestinationNS) ||
    byBytes(a.DestinationName, b.DestinationName)
  )
}

function byBytes(a: string, b: string): number {
  if (a === b) return 0
  return byteKey(a) < byteKey(b) ? -1 : 1
}
