/**
 * The forms in which an event is tried if a receiver does not take it: shorter ones, and at last a note in its place. An
 * event is skipped only if the receiver accepts something else instead, because a wrong secret or format can make it
 * respond to everything with status 400.
 */
import { deepEqual } from '../../base/data/deep-equal.ts'
import { eventId, NO_EVENT, type StoredEvent } from '../../model/catalog/history.ts'
import type { NotifyFormat } from '../../model/catalog/notify.ts'

const BRIEF_CHARS_MAX = 160
const BRIEF_SERVICES_MAX = 20
const TEXTS = ['Output', 'CheckName', 'Reason', 'Author', 'TokenDescription', 'Identity'] as const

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

/** Whether it has anything that may be long, or look like an attack to a firewall. */
export const hasTexts = ({ events }: Draft): boolean =>
  events.some((event) => [...TEXTS, 'Tags' as const, 'Services' as const].some((field) => event[field].length > 0))

/** The next form that changes the message. @returns undefined if nothing is left to try */
export function reduced(draft: Draft, format: NotifyFormat): Draft | undefined {
  const forms = (Object.keys(FORMS) as Draft['form'][]).filter((form) => form !== 'empty' || format === 'json')
  const later = forms.slice(forms.indexOf(draft.form) + 1).map((form) => ({ ...draft, form }))
  return later.find((each) => !deepEqual(contentOf(each), contentOf(draft)))
}

function withTexts(event: StoredEvent, change: (text: string) => string): StoredEvent {
  const changed = { ...event }
  for (const field of TEXTS) changed[field] = change(event[field])
  changed.Tags = event.Tags.slice(0, BRIEF_SERVICES_MAX).map(change).filter(Boolean)
  return changed
}

function brief(text: string): string {
  const plain = text.replace(/[^\s"]+/g, (word) => (word.includes('://') ? '(link)' : word))
  return plain.length > BRIEF_CHARS_MAX ? `${plain.slice(0, BRIEF_CHARS_MAX).toWellFormed()}…` : plain
}
