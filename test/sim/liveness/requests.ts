/**
 * Applications that send requests at a fixed rate, each independent of the others, so that one that hangs hides no
 * recovery. Checks that they are served in time, and that no write is lost or applied twice.
 */
import type { Instant, Millis } from '../../../src/base/text/units.ts'
import { PACKET_BYTES } from '../agents/links.ts'
import type { Machine } from '../agents/machine.ts'
import { ANSWER_MS, NORMAL_MS, RESUME_MS } from './allowance.ts'
import type { Checker, Run } from './checker.ts'
import { type Reply, seconds } from './cluster.ts'
import { KEY, SERVICE, SERVICE_NAME } from './versions.ts'

export const PROBE_MS: Millis = 250
const LARGE_VALUE = 'x'.repeat(PACKET_BYTES + 100)

interface Attempt {
  sentAt: Instant
  /** Undefined while it waits. */
  endedAt?: Instant
  error?: string | undefined
}

/** @returns the error, if it failed */
type Send = (number: number) => Promise<string | undefined>

const errorOf = ({ status, body }: Reply, expected = 200) => (status === expected ? undefined : `${status} ${body}`)

export const requests: Checker = async (run) => {
  const { cluster, versions } = run
  const verdicts: (() => void)[] = []
  const acknowledged: string[] = []

  function probe(name: string, at: Machine, everyMs: Millis, judge: Judge | undefined, send: Send): void {
    const attempts: Attempt[] = []
    cluster.every(everyMs, async () => {
      const last = attempts.at(-1)
      // Saves CPU time while only sessions and watches are still of interest.
      if (last?.endedAt !== undefined && last.error === undefined && run.allowance.hasSettled(cluster.world.now)) return
      const attempt: Attempt = { sentAt: cluster.world.now }
      attempt.error = await send(attempts.push(attempt))
      attempt.endedAt = cluster.world.now
    })
    verdicts.push(() => run.allowance.covers(at) && judge?.(run, { name, at, everyMs, attempts }))
  }

  /** Each key is written once, and only if it does not exist. Every other value needs more than one packet. */
  const write = (at: Machine) => async (number: number) => {
    const key = `once/${at.name}/${number}`
    const reply = await cluster.call(at, `PUT /v1/kv/${key}?cas=0&dc=dc1`, number % 2 === 0 ? LARGE_VALUE : 'x')
    if (reply.body === 'true') acknowledged.push(key)
    if (reply.body === 'false') cluster.fail('applied-twice', at, `${key} existed already at ${cluster.time()}`)
    return errorOf(reply)
  }

  const read = (at: Machine, mode: string) => async () => {
    const committed = versions.committedAt.length - 1
    const reply = await cluster.call(at, `GET ${KEY}${mode}`)
    const version = versions.see(reply.body) ?? committed
    if (version < committed)
      cluster.fail('not-linearizable', at, `${KEY}${mode} gave version ${version} of ${committed} at ${cluster.time()}`)
    return errorOf(reply)
  }

  for (const at of cluster.clients.filter((client) => client !== cluster.quiet)) {
    const get = async (url: string, expected?: number) => errorOf(await cluster.call(at, `GET ${url}`), expected)
    await cluster.call(at, 'PUT /v1/agent/check/register', { Name: 'heartbeat', TTL: '30s' })
    probe('write', at, PROBE_MS, resumesAndSucceeds, write(at))
    probe('read', at, PROBE_MS, resumes, (number) => read(at, number % 2 === 0 ? '?consistent' : '')())
    probe('to-dc2', at, 1000, resumes, () => get('/v1/kv/absent?dc=dc2', 404))
    probe('dns', at, PROBE_MS, answers, async () => {
      const addresses = await cluster.resolve(SERVICE_NAME, at, 60_000)
      return addresses?.length ? undefined : 'no address'
    })
    // No view can serve a query that is not repeated.
    probe('stale', at, 500, answers, (n) => (n % 2 ? get(`${SERVICE}?stale`) : get(`/v1/kv/absent/${n}?stale`, 404)))
    // It may have to resolve its token at a server, but must not wait for the disk.
    probe('ttl-check', at, 2000, resumes, async () =>
      errorOf(await cluster.call(at, 'PUT /v1/agent/check/pass/heartbeat')),
    )
    // Unlike a key, a session shows a second application even if the first one's reply is passed on.
    probe('session', at, 1000, succeeds, async (number) =>
      errorOf(await cluster.call(at, 'PUT /v1/session/create', { Name: `once/${at.name}/${number}`, NodeChecks: [] })),
    )
  }
  probe('from-dc2', cluster.secondary, 500, resumesAndSucceeds, write(cluster.secondary))
  // A deposed leader must not serve these from its lease.
  probe('read', cluster.lastLeader, PROBE_MS, undefined, read(cluster.lastLeader, ''))

  return async () => {
    for (const verdict of verdicts) verdict()
    await checkWrites(run, acknowledged.slice())
  }
}

async function checkWrites({ cluster }: Run, acknowledged: string[]): Promise<void> {
  const at = cluster.lastLeader
  const list = (url: string) => Promise.race([cluster.call(at, `GET ${url}`), cluster.sleep(ANSWER_MS)])
  const [keys, sessions] = await Promise.all([list('/v1/kv/once/?keys&consistent'), list('/v1/session/list?stale')])
  const lost = keys?.status === 200 && acknowledged.find((key) => !keys.body.includes(`"${key}"`))
  if (lost) cluster.fail('write-lost', at, lost)
  const twice = sessions?.body.match(/"once\/.+?"/g)?.find((name, i, names) => names.indexOf(name) < i)
  if (twice) cluster.fail('applied-twice', at, `two sessions are named ${twice}`)
}

type Judge = (run: Run, probe: { name: string; at: Machine; everyMs: Millis; attempts: Attempt[] }) => void

/** Service resumes within the bound, and then stays. A request that meets the outage may fail. */
const resumes: Judge = ({ cluster, allowance, measure }, { name, at, everyMs, attempts }) => {
  const { now } = cluster.world
  const failures = new Map<string, string>()
  let resumedAt = now
  for (const { sentAt, endedAt, error } of attempts.toReversed()) {
    if (error === undefined) resumedAt = Math.min(resumedAt, endedAt ?? now)
    measure(name, resumedAt - sentAt)
    const by = allowance.resumesBy(sentAt, NORMAL_MS)
    const sent = `sent at ${cluster.time(sentAt)}`
    if (by > sentAt) {
      // The first request after the outage may be sent one interval later.
      if (resumedAt > Math.max(by + everyMs, sentAt + NORMAL_MS))
        failures.set('outage', `${sent}, none served until ${cluster.time(resumedAt)}, allowed ${cluster.time(by)}`)
    } else if (error !== undefined || (endedAt ?? now) - sentAt > NORMAL_MS)
      failures.set('unsteady', `${sent}, after the bound: ${outcome(sentAt, endedAt, error)}`)
  }
  const kind = failures.has('outage') ? 'outage' : 'unsteady'
  if (failures.has(kind)) cluster.fail(`${name}-${kind}`, at, failures.get(kind)!)
}

/** No write fails, unless overlapping faults allow a longer outage than that of a failed leader. */
const succeeds: Judge = ({ cluster, allowance }, { name, at, attempts }) => {
  const isCovered = (sentAt: Instant) => allowance.resumesBy(sentAt, NORMAL_MS) - sentAt <= RESUME_MS.leader + NORMAL_MS
  const failed = attempts.find(({ sentAt, error }) => error !== undefined && isCovered(sentAt))
  if (failed === undefined) return
  const { sentAt, endedAt, error } = failed
  cluster.fail(`${name}-failed`, at, `sent at ${cluster.time(sentAt)}: ${outcome(sentAt, endedAt, error)}`)
}

const resumesAndSucceeds: Judge = (run, probe) => {
  resumes(run, probe)
  succeeds(run, probe)
}

/** Every request is answered, throughout. */
const answers: Judge = ({ cluster, measure }, { name, at, attempts }) => {
  for (const { sentAt, endedAt, error } of attempts) {
    const tookMs = (endedAt ?? cluster.world.now) - sentAt
    measure(name, tookMs)
    if (error !== undefined || tookMs > ANSWER_MS)
      cluster.fail(`${name}-unanswered`, at, `sent at ${cluster.time(sentAt)}: ${outcome(sentAt, endedAt, error)}`)
  }
}

function outcome(sentAt: Instant, endedAt: Instant | undefined, error = 'served'): string {
  return endedAt === undefined ? 'still waits' : `${error} after ${seconds(endedAt - sentAt)} s`
}
