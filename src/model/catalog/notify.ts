/** The destinations to which the leader posts the events of the history (docs/reference/history.md). */
import type { Millis } from '../../base/text/units.ts'
import type { DestinationStatus } from './history.ts'

export const NOTIFY_FORMATS = ['json', 'slack', 'dingtalk', 'feishu'] as const

export type NotifyFormat = (typeof NOTIFY_FORMATS)[number]

export interface Destination {
  name: string
  /** Any part of it after the host may be a credential. */
  url: string
  format: NotifyFormat
  /** A filter expression; "" selects all events. */
  filter: string
  /** How long a change must last to be reported. */
  stableMs: Millis
  /** Whether it gets the changes of tags, and the tags in other events. */
  tagChanges: boolean
  /** Signs the messages, unless it is "". */
  secret: string
  /** CA certificates (PEM) to trust instead of the system's, unless it is "". */
  ca: string
}

/** Followed by a destination's name, it is the key of the system metadata with the index that has been delivered. */
export const NOTIFY_CURSOR_PREFIX = 'proconsul-notify:'
/** Followed by `NAME:PART`, it has what the receiver has heard. */
export const NOTIFY_LEDGER_PREFIX = 'proconsul-notified:'

export function idleStatus({ name: Name, format: Format }: Destination): Required<DestinationStatus> {
  const times = { FailingSince: null, LastDelivery: null }
  return { Name, Format, Failures: 0, LastError: '', ...times, Skipped: 0, LastSkipped: '' }
}
