/**
 * Logs the stored query templates that this server cannot execute, for as long as there are any. A snapshot is loaded
 * whole, whichever version wrote it, and a Consul leader does not know Proconsul's limits.
 */
import type { Log } from '../../base/logging/log.ts'
import type { Slices } from '../../base/slices.ts'
import type { Millis } from '../../base/text/units.ts'
import { queryList } from '../../core/store/catalog/prepared-query.ts'
import { isTemplate, templateProblem } from '../../core/store/catalog/query-template.ts'
import type { Store } from '../../core/store/store.ts'
import type { Cancel, Host } from '../../host/host.ts'
import type { PreparedQuery } from '../../model/catalog/prepared-query.ts'

/** The delay also spaces out the lines, and is short enough for `consul doctor` to see a current failure. */
const SCAN_DELAY_MS: Millis = 30_000
const ERROR_CHARS_MAX = 500

export interface UnusableTemplatesDeps {
  host: Pick<Host, 'now' | 'wake' | 'scheduler'>
  store: Store
  log: Log
}

export function watchUnusableTemplates({ host, store, log }: UnusableTemplatesDeps): Cancel {
  /** "" for a usable one. */
  const problems = new WeakMap<PreparedQuery, string>()
  let cancelTimer: Cancel | undefined
  let scannedAt = Number.NEGATIVE_INFINITY
  let stopped = false

  function* scan(): Slices<void> {
    const unusable: PreparedQuery[] = []
    for (const query of store.read(queryList).Queries?.filter(isTemplate) ?? []) {
      if (!problems.has(query)) {
        problems.set(query, templateProblem(query)?.message.slice(0, ERROR_CHARS_MAX) ?? '')
        yield
      }
      if (problems.get(query) !== '') unusable.push(query)
    }
    const [first] = unusable
    if (first === undefined) return
    const fields = { id: first.ID, name: first.Name, templates: unusable.length, error: problems.get(first) }
    log.error('a stored query template cannot be executed, so its names fail. Update or delete it', fields)
    request()
  }

  function step(slices: Slices<void>): void {
    if (!stopped && !slices.next().done) host.scheduler.defer('background', () => step(slices))
  }

  function request(): void {
    if (store.count('prepared-queries') === 0) return
    cancelTimer ??= host.wake(Math.max(host.now(), scannedAt + SCAN_DELAY_MS), () => {
      cancelTimer = undefined
      scannedAt = host.now()
      step(scan())
    })
  }

  const subscriptions = [store.onReplace(request), store.onChange(['prepared-queries'], request)]
  request()
  return () => {
    stopped = true
    cancelTimer?.()
    for (const cancel of subscriptions) cancel()
  }
}
