/** Since when the record of use is complete, and which agents it could not see. */

import type { Millis, WallMs } from '../../base/text/units.ts'
import type { AclToken } from '../../model/acl/acl.ts'
import type { UseGap, UseGapKind, UseNote } from '../../model/cluster/use.ts'
import type { Authorizer } from '../acl/authorizer.ts'
import { groupOf } from './groups.ts'
import { reportIntervalMs } from './intervals.ts'
import type { Notes } from './notes.ts'
import { DAY_MS, RETENTION_MS } from './record.ts'

const GAP_NODES_MAX = 10
/** A restart of the only server stays below this, even if a crash has lost its last minute. */
const PAUSE_MS: Millis = 120_000

/** A member of the LAN that has not left. */
export interface UseMember {
  name: string
  /** Whether its version reports. */
  reports: boolean
}

/** Extends a server's previous note, unless its clock has jumped since. */
export function recordingNote(now: WallMs, previous?: UseNote): UseNote {
  if (previous !== undefined && now >= previous.lastAt && now - previous.lastAt <= PAUSE_MS)
    return { ...previous, lastAt: now }
  return { kind: 'recording', name: String(now), firstAt: now, lastAt: now }
}

/** The ends of the times in which no server kept the record, as during a return to Consul. One of a day starts it anew. */
function recordingOf(notes: Notes, now: WallMs): { since: WallMs; resumedAt: WallMs } {
  const times = [...notes.of('recording'), recordingNote(now)].filter(({ firstAt }) => firstAt <= now)
  let [since, resumedAt, until] = [0, 0, 0]
  for (const { firstAt, lastAt } of times.sort((a, b) => a.firstAt - b.firstAt)) {
    if (until === 0 || firstAt - until >= DAY_MS) [since, resumedAt] = [firstAt, 0]
    else if (firstAt - until > PAUSE_MS) resumedAt = firstAt
    until = Math.max(until, lastAt)
  }
  return { since: Math.max(since, now - RETENTION_MS), resumedAt }
}

export const recordedSince = (notes: Notes, now: WallMs): WallMs => recordingOf(notes, now).since

/** Until when uses of the token may be missing, because its group had too many tokens; 0 if never. */
export const crowdedUntil = (notes: Notes, token: AclToken | undefined): WallMs =>
  notes.get('crowded', groupOf(token))?.lastAt ?? 0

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
  // An agent reports once more after it has left, and again if it returns.
  const gone = [...notes.of('left-silent')].filter(({ name, lastAt }) => isSilent(notes, name, members.length, lastAt))
  addEnded('silent-agents', gone, new Set(silent))
  addEnded('dropped', notes.of('dropped'))
  const lostAt = notes.get('lost', '')?.lastAt ?? 0
  if (lostAt >= since) gaps.push(gapOf('lost', datacenter, { Until: timeText(lostAt) }))
  const { resumedAt } = recordingOf(notes, now)
  if (resumedAt > since) gaps.push(gapOf('paused', datacenter, { Until: timeText(resumedAt) }))
  return gaps
}
