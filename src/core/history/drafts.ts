/**
 * What is tried after a receiver has refused a message for its content: fewer events, shorter ones, and at last a note
 * in the place of a single event. An event is skipped only if the receiver accepts something else instead, because a
 * wrong secret or format can make it respond to everything with status 400.
 */
import { eventId, NO_EVENT, type StoredEvent } from '../../model/catalog/history.ts'
import type { NotifyFormat } from '../../model/catalog/notify.ts'

const BRIEF_CHARS_MAX = 160
const BRIEF_SERVICES_MAX = 20

/** In the order in which they are tried. */
const FORMS = {
  full: (event) => [event],
  brief: (event) => [{ ...withTexts(event, brief), Services: event.Services.slice(0, BRIEF_SERVICES_MAX) }],
  bare: (event) => [{ ...withTexts(event, () => ''), Services: [], Address: '', CallerAddress: '' }],
  note({ Index, Position, Time }) {
    const Reason = `event ${eventId({ Index, Position })} was skipped, because the receiver refused its content`
    return [{ ...NO_EVENT, Type: 'gap', Index, Position, Time, Since: Time, Reason }]
  },
  // For a program that refuses events of the type `gap`.
  empty: () => [],
} satisfies Record<string, (event: StoredEvent) => StoredEvent[]>

export interface Draft {
  /** The first ones of the outbox. */
  events: readonly StoredEvent[]
  form: keyof typeof FORMS
}

export const contentOf = ({ events, form }: Draft): StoredEvent[] => events.flatMap<StoredEvent>(FORMS[form])

export const skipsEvent = ({ form }: Draft): boolean => form === 'note' || form === 'empty'

/** @returns undefined if nothing is left to try */
export function reduced({ events, form }: Draft, format: NotifyFormat): Draft | undefined {
  const isChat = format !== 'json'
  // A chat takes few messages a minute, which is too slow to single out each event with a link.
  const splits = events.length > 1 && !(isChat && form === 'full')
  if (splits) return { events: events.slice(0, Math.ceil(events.length / 2)), form }
  const forms = Object.keys(FORMS) as Draft['form'][]
  const next = forms[forms.indexOf(form) + 1]
  return next === undefined || (isChat && next === 'empty') ? undefined : { events, form: next }
}

function withTexts(event: StoredEvent, change: (text: string) => string): StoredEvent {
  const changed = { ...event }
  for (const field of ['Output', 'CheckName', 'Reason', 'Author', 'TokenDescription'] as const)
    changed[field] = change(event[field])
  changed.Tags = event.Tags.slice(0, BRIEF_SERVICES_MAX).map(change).filter(Boolean)
  return changed
}

function brief(text: string): string {
  const plain = text.replace(/[^\s"]+/g, (word) => (word.includes('://') ? '(link)' : word))
  return plain.length > BRIEF_CHARS_MAX ? `${plain.slice(0, BRIEF_CHARS_MAX).toWellFormed()}…` : plain
}
