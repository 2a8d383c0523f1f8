/** Turns an agent's report into a page of the record: with accessor IDs instead of secrets, and within the limits. */
import { detached } from '../../base/cache/heap-size.ts'
import { withoutSecret } from '../../base/logging/secrets.ts'
import { SliceCounter, type Slices } from '../../base/slices.ts'
import type { WallMs } from '../../base/text/units.ts'
import { isAuthenticated } from '../../model/acl/acl.ts'
import { UNKNOWN_ACCESSOR } from '../../model/acl/denials.ts'
import {
  type ReportedUse,
  USE_KINDS,
  USE_VIAS,
  type UsePage,
  type UseReport,
  type UseRow,
} from '../../model/cluster/use.ts'
import type { Authorizer } from '../acl/authorizer.ts'
import { fold } from '../store/engine/tables.ts'
import { isOfKeys, NAME_CHARS_MAX } from './names.ts'
import { SECRET_CHARS_MAX } from './pending.ts'
import { DAY_MS } from './record.ts'

const ADDRESS_CHARS_MAX = 64

export interface ReportContext {
  now: WallMs
  /** By secret, without those that are of no token. */
  tokens: ReadonlyMap<string, Authorizer>
  /** Replaces the secrets in a text. */
  redact(text: string): string
}

export function* pageOf(report: UseReport, context: ReportContext): Slices<UsePage> {
  const { now } = context
  const name = detached(report.Node)
  const page: UsePage = { Rows: [], Notes: [] }
  const slice = new SliceCounter()
  for (const use of report.Uses) {
    const row = rowOf(use, name, context)
    if (row !== undefined) page.Rows.push(row)
    if (slice.full(8)) yield
  }
  if (report.IsFirst) page.Notes.push({ kind: 'report', name, firstAt: now, lastAt: now })
  if (report.HasDropped) page.Notes.push({ kind: 'dropped', name, firstAt: now, lastAt: now })
  return page
}

function rowOf(use: ReportedUse, node: string, { now, tokens, redact }: ReportContext): UseRow | undefined {
  // The constants, so that the rows share them.
  const kind = USE_KINDS.find((each) => each === use.Kind)
  const via = USE_VIAS.find((each) => each === use.Via)
  const authorizer = tokens.get(use.Secret)
  if (kind === undefined || via === undefined || !(use.Found || wasAllowed(use, authorizer))) return undefined
  const stored = (text: string) => {
    if (text === '') return ''
    const start = text.slice(0, NAME_CHARS_MAX + SECRET_CHARS_MAX)
    const redacted = redact(isAuthenticated(use.Secret) ? withoutSecret(start, use.Secret) : start)
    // The agent may have cut it within a secret.
    const end = redacted.length - (start.length === NAME_CHARS_MAX + SECRET_CHARS_MAX ? SECRET_CHARS_MAX : 0)
    return detached(redacted.slice(0, Math.max(0, Math.min(end, NAME_CHARS_MAX))))
  }
  // An agent's clock may have been set meanwhile. A use that counts as too recent does no harm.
  const timeOf = (ageMs: number) => now - Math.min(Math.max(ageMs, 0), DAY_MS)
  const isCut = use.Name.length > NAME_CHARS_MAX && isOfKeys(kind)
  const index = isCut ? 0 : Math.max(0, use.Index)
  const lastAt = timeOf(use.LastAgeMs)
  return {
    kind: isCut ? 'some-keys' : kind,
    name: kind === 'service' ? fold(stored(use.Name)) : stored(use.Name),
    id: stored(use.ID),
    // A token from a login may be gone before its reads are reported.
    accessor: authorizer === undefined ? UNKNOWN_ACCESSOR : fold(authorizer.accessor ?? ''),
    node,
    address: detached(use.Address.slice(0, ADDRESS_CHARS_MAX)),
    via,
    firstAt: Math.min(timeOf(use.FirstAgeMs), lastAt),
    lastAt,
    index,
    found: use.Found,
    indexAt: index > 0 ? lastAt : 0,
  }
}

/** ACLs empty a list instead of refusing it, and such a caller depends on nothing. */
function wasAllowed({ Kind, Name }: ReportedUse, authorizer: Authorizer | undefined): boolean {
  if (authorizer === undefined) return false
  if (Kind === 'service') return authorizer.allowed('service', 'read', Name)
  if (Kind === 'key' || Kind === 'prefix' || Kind === 'key-names') return authorizer.allowed('key', 'read', Name)
  // Without ACLs there are no tokens to ask about.
  return Kind !== 'request' || Boolean(authorizer.accessor)
}
