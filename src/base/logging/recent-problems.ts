/** Remembers an agent's latest warnings and errors, so that they can be examined after the fact. */

import { setNewest } from '../data/recent.ts'
import type { Instant, Millis } from '../text/units.ts'
import type { Fields, Log, LogRecord } from './log.ts'

/** With the limits on text, all of them take less than 1 MB. */
const KINDS_MAX = 64
const FIELDS_MAX = 8
const TEXT_CHARS_MAX = 600
const RETENTION_MS: Millis = 3_600_000

export interface RecentProblem {
  /** The latest record of its kind. */
  record: LogRecord
  count: number
  at: Instant
}

export interface RecentProblems {
  /** Newest first. */
  list(): RecentProblem[]
  stop(): void
}

/** Records are of one kind if their logger and message are the same, apart from numbers such as addresses. */
export function keepRecentProblems(log: Log, now: () => Instant): RecentProblems {
  /** Oldest first. */
  const kinds = new Map<string, RecentProblem>()
  const stop = log.tap('warn', ({ level, name, message, fields }) => {
    const record = { level, name, message: shortened(message), fields: shortenedFields(fields) }
    const key = `${name}\0${record.message.replace(/\d+/g, '')}`
    const count = (kinds.get(key)?.count ?? 0) + 1
    setNewest(kinds, key, { record, count, at: now() }, KINDS_MAX)
  })
  return { list: () => [...kinds.values()].filter(({ at }) => now() - at < RETENTION_MS).reverse(), stop }
}

/** Copies the start of a long text, since a slice would keep all of it in memory. */
function shortened(text: string): string {
  return text.length <= TEXT_CHARS_MAX ? text : [...text.slice(0, TEXT_CHARS_MAX), '...'].join('')
}

function shortenedFields(fields: Fields): Fields {
  const entries = Object.entries(fields).slice(0, FIELDS_MAX)
  return Object.fromEntries(
    entries.map(([name, value]) => [name, typeof value === 'string' ? shortened(value) : value]),
  )
}
