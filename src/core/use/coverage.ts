/** Since when the record of use is complete, and which agents it could not see. */

import type { WallMs } from '../../base/text/units.ts'
import type { UseGap, UseGapKind, UseNote } from '../../model/cluster/use.ts'
import type { Authorizer } from '../acl/authorizer.ts'
import { reportIntervalMs } from './intervals.ts'
import type { Notes } from './notes.ts'
import { DAY_MS, RETENTION_MS } from './record.ts'

const GAP_NODES_MAX = 10

/** A member of the LAN that has not left. */
export interface UseMember {
  name: string
  /** Whether its version reports. */
  reports: boolean
}

export function recordingNote(now: WallMs): UseNote {
  return { kind: 'recording', name: String(Math.floor(now / DAY_MS)), firstAt: now, lastAt: now }
}

/** The start of the days on each of which some server kept the record. A return from Consul starts it anew. */
export function recordedSince(notes: Notes, now: WallMs): WallMs {
  const today = Math.floor(now / DAY_MS)
  let since = notes.get('recording', String(today))?.firstAt ?? now
  for (let day = today - 1; ; day--) {
    const note = notes.get('recording', String(day))
    if (note === undefined) return Math.max(since, now - RETENTION_MS)
    since = note.firstAt
  }
}

/** Whether an agent has missed several reports. */
export function isSilent(notes: Notes, name: string, members: number, now: WallMs): boolean {
  return now - (notes.get('report', name)?.lastAt ?? 0) > 4 * reportIntervalMs(members)
}

export function gapOf(Kind: UseGapKind, Datacenter: string, fields: Partial<UseGap> = {}): UseGap {
  return { Kind, Datacenter, Count: 0, Nodes: [], Until: '', Error: '', ...fields }
}

export const timeText = (time: WallMs): string => new Date(time).toISOString()

export interface CoverageView {
  notes: Notes
  members: readonly UseMember[]
  datacenter: string
  now: WallMs
}

/** The gaps that have not ended before `since`. */
export function gapsOf({ notes, members, datacenter, now }: CoverageView, since: WallMs, reader: Authorizer): UseGap[] {
  const gaps: UseGap[] = []
  function add(kind: UseGapKind, names: string[], until?: WallMs): void {
    if (names.length === 0) return
    const readable = names.values().filter((name) => reader.allowed('node', 'read', name))
    const Nodes = readable.take(GAP_NODES_MAX).toArray().sort()
    gaps.push(gapOf(kind, datacenter, { Count: names.length, Nodes, Until: until ? timeText(until) : '' }))
  }
  function addEnded(kind: UseGapKind, all: Iterable<UseNote>, except?: ReadonlySet<string>): void {
    const ended = [...all].filter(({ name, lastAt }) => lastAt >= since && !except?.has(name))
    const until = ended.reduce((latest, { lastAt }) => Math.max(latest, lastAt), 0)
    const names = ended.map(({ name }) => name)
    add(kind, names, until)
  }
  const older = members.flatMap(({ name, reports }) => (reports ? [] : name))
  const silent = members.flatMap(({ name, reports }) =>
    reports && isSilent(notes, name, members.length, now) ? name : [],
  )
  add('older-agents', older)
  addEnded('older-agents', notes.of('older-agent'), new Set(older))
  add('silent-agents', silent)
  addEnded('dropped', notes.of('dropped'))
  const lostAt = notes.get('lost', '')?.lastAt ?? 0
  if (lostAt >= since) gaps.push(gapOf('lost', datacenter, { Until: timeText(lostAt) }))
  return gaps
}
