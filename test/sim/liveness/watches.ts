/** Applications that follow changing data. Checks that each change reaches them, and that responses admit their age. */
import type { Instant, Millis } from '../../../src/base/text/units.ts'
import type { Machine } from '../agents/machine.ts'
import { CUT_OFF_MS, TOLERANCE_MS, WATCH_MS } from './allowance.ts'
import type { Checker, Run } from './checker.ts'
import { type Reply, seconds } from './cluster.ts'
import { PROBE_MS } from './requests.ts'
import { KEY, SERVICE, SERVICE_NAME } from './versions.ts'

const POLL_MS: Millis = 500
const MAX_STALE_MS: Millis = 2000
/** Ends while a stream is silent, so that the age in the response must have grown. */
const SHORT_WAIT_MS: Millis = 2000

export const watches: Checker = async (run) => {
  const { cluster, versions } = run
  const verdicts: (() => void)[] = []

  /** @returns the function that takes the watcher's responses */
  function watcher(name: string, at: Machine): (text: string) => void {
    const first = versions.committedAt.length
    const seenAt = versions.committedAt.slice()
    verdicts.push(() => run.allowance.covers(at) && judge(run, name, at, first, seenAt))
    return (text) => {
      for (const version = versions.see(text) ?? -1; seenAt.length <= version;) seenAt.push(cluster.world.now)
    }
  }

  function block(name: string, at: Machine, url: string, waitMs: Millis = 300_000): void {
    const see = watcher(name, at)
    cluster.spawn(async () => {
      for (let index = '1'; ;) {
        const sentAt = cluster.world.now
        const reply = await cluster.call(at, `GET ${url}index=${index}&wait=${waitMs}ms`)
        if (reply.status !== 200) {
          await cluster.sleep(PROBE_MS)
          continue
        }
        see(reply.body)
        const timedOut = reply.header('x-consul-index') === index && cluster.world.now >= sentAt + waitMs
        checkHeaders(run, name, at, reply, timedOut ? sentAt + waitMs : sentAt)
        index = reply.header('x-consul-index')!
      }
    })
  }

  function poll(name: string, at: Machine, url: string, ageMsMax?: Millis): void {
    // A read with a limit on its age may need the leader, so it is no watch.
    const see = ageMsMax === undefined ? watcher(name, at) : undefined
    cluster.every(POLL_MS, async () => {
      const sentAt = cluster.world.now
      const reply = await cluster.call(at, `GET ${url}`)
      if (reply.status !== 200) return
      see?.(reply.body)
      checkHeaders(run, name, at, reply, sentAt, ageMsMax)
    })
  }

  for (const at of cluster.clients) {
    block('kv', at, `${KEY}?`)
    block('stream', at, `${SERVICE}?`)
    if (at === cluster.quiet) {
      block('stale-kv', at, `${KEY}?stale&`)
      block('short-stream', at, `${SERVICE}?stale&`, SHORT_WAIT_MS)
      poll('cached', at, `${SERVICE}?cached`)
    } else {
      poll('view', at, `${SERVICE}?stale`)
      poll('max_stale', at, `/v1/catalog/service/web?max_stale=${MAX_STALE_MS}ms`, MAX_STALE_MS)
      const see = watcher('dns', at)
      cluster.every(POLL_MS, async () => see(String(await cluster.resolve(SERVICE_NAME, at, 60_000))))
    }
  }
  return () => {
    for (const verdict of verdicts) verdict()
  }
}

function judge(run: Run, name: string, at: Machine, first: number, seenAt: Instant[]): void {
  const { cluster, allowance, versions } = run
  for (const [version, committedAt] of versions.committedAt.entries()) {
    if (version < first) continue
    const arrivedAt = seenAt[version] ?? cluster.world.now
    run.measure('watch', arrivedAt - committedAt)
    // A poll shows a change only at its next turn.
    const by = allowance.resumesBy(committedAt, WATCH_MS) + WATCH_MS + POLL_MS
    if (arrivedAt <= by) continue
    const arrival = version < seenAt.length ? `came at ${cluster.time(arrivedAt)}` : 'never came'
    const detail = `the change of ${cluster.time(committedAt)} ${arrival}, allowed ${cluster.time(by)}`
    cluster.fail(`watch-late:${name}`, at, detail)
  }
}

/** @param madeAt the earliest time at which the response can have been made */
function checkHeaders(run: Run, name: string, at: Machine, reply: Reply, madeAt: Instant, ageMsMax?: Millis): void {
  const { cluster, allowance, versions } = run
  const version = versions.see(reply.body)
  if (version === undefined || !allowance.hasPremise) return
  const ageMs = versions.ageOf(version, madeAt)
  // `Age` is in whole seconds.
  const cacheMs = reply.header('age') === undefined ? 0 : 1000 * (Number(reply.header('age')) + 1)
  const reportedMs = Number(reply.header('x-consul-lastcontact') ?? 0) + cacheMs
  const real = `at ${cluster.time(madeAt)} it is ${seconds(ageMs, 2)} s old`
  run.measure('hidden-age', ageMs - reportedMs)
  if (ageMs > reportedMs + TOLERANCE_MS)
    cluster.fail(`age-understated:${name}`, at, `${real}, and reports ${seconds(reportedMs, 2)} s`)
  if (ageMsMax !== undefined && ageMs > ageMsMax + TOLERANCE_MS) cluster.fail('max_stale-exceeded', at, real)
  // By then no server of the minority knows a leader, and a watch has had its time to learn that.
  const cut = allowance.cutOff.get(at)
  if (cut?.hasServer && madeAt > cut.since + CUT_OFF_MS + WATCH_MS && reply.header('x-consul-knownleader') === 'true')
    cluster.fail(`leader-claimed:${name}`, at, `at ${cluster.time(madeAt)}, on the minority's side`)
}
