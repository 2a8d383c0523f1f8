/**
 * The rule for destructive actions: the dialog lists the objects that refer to the action's subject. It says that there
 * are none only if every lookup has succeeded and ACLs have hidden nothing.
 */
import type { ComponentChildren } from 'preact'
import type { Consul } from '../../../src/api/index.ts'
import { mapRequests } from '../../../src/base/requests.ts'
import { agentOf, isForbidden } from '../../agent.ts'
import { getPreference } from '../../session.ts'
import { settings } from '../../settings.ts'
import { Notice } from './notice.tsx'
import { useCommonTexts } from './texts.ts'

/** The user can confirm after this long, although some lookups still run. */
const PATIENCE_MS = 3000
const TIMEOUT_MS = 30_000
const NAMES_MAX = 1000
/** Of objects that need a request each. */
const READS_MAX = 200
/** A browser has six connections to a host. */
const READS_AT_ONCE = 4

export interface Affected {
  /** The kind of object, in the user's language. */
  kind: string
  name: string
  href?: string | undefined
}

export interface Lookup {
  /** The kinds of objects that it reads, in the user's language. */
  what: string
  datacenter: string
  /** @returns what it has found, and further lookups */
  find(consul: Consul, options: { signal: AbortSignal }): Promise<readonly (Affected | Lookup)[]>
}

/** Reads the first objects of a list, with a request for each. */
export async function readFirst<T, R>(items: readonly T[], read: (item: T) => Promise<R>) {
  return { results: await mapRequests(items.slice(0, READS_MAX), read, READS_AT_ONCE), isCut: items.length > READS_MAX }
}

/** Stands for what a lookup has left unread at its bound, so that the dialog says that more may be affected. */
export const unread = (what: string, datacenter: string): Lookup => ({
  what,
  datacenter,
  find: () => Promise.reject(new Error('too many to read')),
})

/** Runs lookups concurrently, and collects their results. */
export class Survey {
  readonly affected: (Affected & { datacenter: string })[] = []
  readonly running = new Set<Lookup>()
  readonly failed: Lookup[] = []
  /** The kinds of objects that were read. */
  readonly checked = new Set<string>()
  /** The anonymous token is not told whether ACLs have hidden something. */
  isPartial = settings.acl && getPreference('token') === ''
  isReady = false
  /** Resolves when all lookups have ended, or have taken too long to wait for. */
  readonly ready: Promise<void>
  readonly #abort = new AbortController()
  readonly #notify: () => void

  constructor(lookups: readonly Lookup[], notify: () => void) {
    this.#notify = notify
    const patience = new Promise((done) => setTimeout(done, PATIENCE_MS))
    this.ready = Promise.race([Promise.all(lookups.map((each) => this.#run(each))), patience]).then(() => {
      this.isReady = true
      notify()
    })
  }

  /** Whether it is known that nothing is affected. */
  get isClear(): boolean {
    return this.affected.length + this.running.size + this.failed.length === 0 && !this.isPartial
  }

  stop(): void {
    this.#abort.abort()
  }

  async #run(lookup: Lookup): Promise<void> {
    const { datacenter } = lookup
    const further: Promise<void>[] = []
    const signal = AbortSignal.any([this.#abort.signal, AbortSignal.timeout(TIMEOUT_MS)])
    const consul = agentOf(datacenter, () => {
      this.isPartial = true
    })
    this.running.add(lookup)
    this.checked.add(lookup.what)
    try {
      for (const each of await lookup.find(consul, { signal })) {
        if ('find' in each) further.push(this.#run(each))
        else this.affected.push({ ...each, datacenter })
      }
    } catch (error) {
      if (isForbidden(error)) this.isPartial = true
      else this.failed.push(lookup)
    }
    this.running.delete(lookup)
    this.#notify()
    await Promise.all(further)
  }
}

/** @param datacenter the dialog's own, which its rows need not name */
export function SurveyView({ survey, datacenter }: { survey: Survey; datacenter: string }) {
  const texts = useCommonTexts()
  const { affected, running, failed, isPartial, isReady } = survey
  const names = (lookups: Iterable<Lookup>) =>
    [...new Set([...lookups].map((each) => texts.inDatacenter(each.what, each.datacenter)))].join(texts.separator)
  if (survey.isClear) return <p class="quiet">{texts.affected.none([...survey.checked].join(texts.separator))}</p>
  return (
    <>
      {affected.length > 0 && (
        <NameList
          title={texts.affected.title}
          items={affected}
          show={({ kind, name, href, datacenter: where }) => (
            <>
              <span class="quiet">{where === datacenter ? kind : texts.inDatacenter(kind, where)}</span>{' '}
              {href === undefined ? name : <a href={href}>{name}</a>}
            </>
          )}
        />
      )}
      {!isReady && <p class="quiet">{texts.affected.looking}</p>}
      {((isReady && running.size > 0) || failed.length > 0 || isPartial) && (
        <Notice tone="warning" title={texts.affected.incomplete}>
          {isReady && running.size > 0 && <p>{texts.affected.waiting(names(running))}</p>}
          {failed.length > 0 && <p>{texts.affected.failed(names(failed))}</p>}
          {isPartial && <p>{texts.affected.hidden}</p>}
        </Notice>
      )}
    </>
  )
}

interface NameListProps<T> {
  title: string
  items: readonly T[]
  /** If `items` are only the first ones. */
  count?: number
  /** By default, an item is a name that is shown as code. */
  show?(item: T): ComponentChildren
}

/** The objects of an action, in a dialog. It scrolls, and counts what it leaves out. */
export function NameList<T>({ title, items, count = items.length, show }: NameListProps<T>) {
  const texts = useCommonTexts()
  const shown = items.slice(0, NAMES_MAX)
  if (count === 0) return null
  return (
    <div class="name-list">
      <strong>{title}</strong> <span class="quiet">{count.toLocaleString('en')}</span>
      {/* biome-ignore lint/a11y/noNoninteractiveTabindex: a long list scrolls, also by keyboard */}
      <ul aria-label={title} tabIndex={0}>
        {shown.map((item, at) => (
          <li key={at}>{show ? show(item) : <code>{String(item)}</code>}</li>
        ))}
        {count > shown.length && <li class="quiet">{texts.andMore(count - shown.length)}</li>}
      </ul>
    </div>
  )
}
