/** Tells a server whose RPCs it must record itself, and notes the agents that do not report. */
import type { Instant, Millis } from '../../../base/text/units.ts'
import { hasFeatureLevel } from '../../../core/gossip/feature-support.ts'
import type { SerfMember } from '../../../core/gossip/serf.ts'
import { isSilent } from '../../../core/use/coverage.ts'
import { reportIntervalMs } from '../../../core/use/intervals.ts'
import type { UseRecord } from '../../../core/use/record.ts'
import type { Host } from '../../../host/host.ts'
import { USE_RECORD_LEVEL } from '../../../model/cluster/use.ts'
import type { UseRecorder } from '../../dispatch/use/recorder.ts'
import type { Pools } from '../../network/gossip/pools.ts'

/** How often the note that an agent does not report is renewed. */
const OLDER_AGENT_NOTE_MS: Millis = 600_000

export const reports = (member: SerfMember): boolean => hasFeatureLevel(member, USE_RECORD_LEVEL)

export interface MembersDeps {
  host: Pick<Host, 'now' | 'date'>
  pools: Pick<Pools, 'lanMembers' | 'onMember'>
  uses: UseRecorder
  record: UseRecord
}

/** @returns a function to call regularly */
export function followMembers({ host, pools, uses, record }: MembersDeps): () => void {
  /** The addresses of the agents whose callers only the servers can record. */
  let unreported = new Set<string>()
  let silentSince = new Map<string, Instant>()

  function reviewMembers(): void {
    const members = pools.lanMembers()
    const now = Math.floor(host.date())
    const earlier = silentSince
    const reporting = new Set<string>()
    unreported = new Set()
    silentSince = new Map()
    for (const member of members) {
      const { name, addr, status } = member
      if (status !== 'alive') continue
      if (isSilent(record.notes, name, members.length, now)) silentSince.set(name, earlier.get(name) ?? host.now())
      const isOverdue = host.now() - (silentSince.get(name) ?? host.now()) > 4 * reportIntervalMs(members.length)
      ;(reports(member) && !isOverdue ? reporting : unreported).add(addr)
      if (!reports(member) && now - (record.notes.get('older-agent', name)?.lastAt ?? 0) > OLDER_AGENT_NOTE_MS)
        record.note({ kind: 'older-agent', name, firstAt: now, lastAt: now })
    }
    uses.reporting = reporting.difference(unreported)
  }

  /** Once it is no member, nothing else would show that its uses are missing. */
  function noteIfSilent(member: SerfMember): void {
    const now = Math.floor(host.date())
    const { name } = member
    if (reports(member) && silentSince.has(name)) record.note({ kind: 'left-silent', name, firstAt: now, lastAt: now })
    silentSince.delete(name)
  }

  reviewMembers()
  pools.onMember('lan', (_, member) => {
    if (member.status !== 'alive') return noteIfSilent(member)
    if (record.notes.get('report', member.name) === undefined) silentSince.getOrInsert(member.name, host.now())
    if (!reports(member)) unreported.add(member.addr)
    if (unreported.has(member.addr)) uses.reporting.delete(member.addr)
    else uses.reporting.add(member.addr)
  })
  return reviewMembers
}
