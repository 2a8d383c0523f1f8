/** Applications that keep a session, a lease and a lock, as the Go client does (api/session.go, api/lock.go). */
import type { Instant, Millis } from '../../../src/base/text/units.ts'
import type { Machine } from '../agents/machine.ts'
import { CUT_OFF_MS, ELECTION_MS } from './allowance.ts'
import type { Checker, Run } from './checker.ts'
import { type Cluster, seconds } from './cluster.ts'
import { LockClient, type LockStyle } from './lock-client.ts'

/** The remark for a lock that is lost without an election, or in a long one. */
const GIVEN_UP = '(lock given up)'
const TTL_MS: Millis = 15_000
/** The Go client's pause after a failed renewal. */
const RENEW_RETRY_MS: Millis = 1000

/** Renews twice per TTL. @param onLoss called if the session is gone, or the client gives it up */
async function keepSession(cluster: Cluster, at: Machine, settings: object, onLoss: (why: string) => void) {
  const created = await cluster.call(at, 'PUT /v1/session/create', { TTL: `${TTL_MS}ms`, ...settings })
  const { ID } = JSON.parse(created.body) as { ID: string }
  cluster.spawn(async () => {
    let waitMs = cluster.random.int(TTL_MS / 2)
    for (let renewedAt = cluster.world.now; ;) {
      await cluster.sleep(waitMs)
      const { status } = await cluster.call(at, `PUT /v1/session/renew/${ID}`)
      if (status === 404) return onLoss(`gone at ${cluster.time()}, last renewed at ${cluster.time(renewedAt)}`)
      if (status === 200) renewedAt = cluster.world.now
      waitMs = status === 200 ? TTL_MS / 2 : RENEW_RETRY_MS
    }
  })
  return ID
}

export const sessionsAndLeases: Checker = async ({ cluster, allowance }) => {
  const losses: [kind: string, at: Machine, detail: string][] = []
  for (const at of cluster.clients) {
    await keepSession(cluster, at, { NodeChecks: [] }, (why) => losses.push(['session-lost', at, why]))
    const Check = { Name: at.name, Status: 'passing', Definition: { TTL: `${TTL_MS}ms` } }
    await cluster.json('PUT /v1/catalog/register', { Node: 'tasks', Address: '10.0.0.2', Check })
    cluster.every(TTL_MS / 3, () => cluster.call(at, `PUT /v1/catalog/renew/${at.name}?node=tasks`))
  }
  // A renewal revives a lease, so its expiry shows only for a while.
  cluster.every(500, async () => {
    const { status, body } = await cluster.call(cluster.lastLeader, 'GET /v1/health/node/tasks?stale')
    for (const { Name, Status } of status === 200 ? JSON.parse(body) : []) {
      const at = cluster.clients.find(({ name }) => name === Name)!
      if (Status !== 'passing') losses.push(['lease-lost', at, `expired by ${cluster.time()}`])
    }
  })
  return () => {
    for (const [kind, at, detail] of losses) if (allowance.covers(at)) cluster.fail(kind, at, detail)
  }
}

interface Tenure {
  at: Machine
  from: Instant
  until?: Instant
  why?: string
  /** When a client without retries would have given up. */
  failedAt?: Instant
}

/** Every client agent has a contender. @param holder has the lock first */
export const lock =
  (holder: Machine, use: LockStyle = {}): Checker =>
  async (run) => {
    const { cluster } = run
    const tenures: Tenure[] = []
    const losses: [Machine, string][] = []
    for (const at of new Set([holder, ...cluster.clients])) {
      // By default a session also ends when gossip declares its node failed.
      const settings = { Behavior: use.isSemaphore ? 'delete' : 'release' }
      const session = await keepSession(cluster, at, settings, (why) => losses.push([at, why]))
      const client = new LockClient(cluster, at, session, use)
      cluster.spawn(() => contend(cluster, client, tenures))
      await cluster.until('the lock is held', () => tenures.length > 0)
    }
    return () => {
      for (const [at, why] of losses) if (run.allowance.covers(at)) cluster.fail('node-session-lost', at, why)
      judge(run, tenures)
    }
  }

/** Takes the lock once, and holds it until its monitor gives up. */
async function contend(cluster: Cluster, client: LockClient, tenures: Tenure[]): Promise<void> {
  const { at } = client
  await client.acquire()
  const tenure: Tenure = { at, from: cluster.world.now }
  tenures.push(tenure)
  cluster.note(`  app at ${at.name} holds the lock`)
  tenure.why = await client.monitor(() => (tenure.failedAt ??= cluster.world.now))
  tenure.until = cluster.world.now
  cluster.note(`  app at ${at.name} gives up the lock: ${tenure.why}`)
}

function judge({ cluster, allowance, versions, measure }: Run, tenures: Tenure[]): void {
  const { now } = cluster.world
  for (const [i, { at, until, why, failedAt = until }] of tenures.entries()) {
    const next = tenures[i + 1]
    if (next !== undefined && next.from < (until ?? now)) {
      const bothMs = (until ?? now) - next.from
      measure('two-holders', bothMs)
      cluster.fail('two-holders', at, `with ${next.at.name}, from ${cluster.time(next.from)} for ${seconds(bothMs)} s`)
    }
    // By default the Go client does not retry, so the first error counts.
    if (failedAt === undefined || allowance.cutOff.has(at)) continue
    const isElection = cluster.elections.some(
      (won) => won.at > cluster.firstFaultAt! && Math.abs(won.at - failedAt) < CUT_OFF_MS,
    )
    if (isElection && versions.pauseMs(failedAt - ELECTION_MS, failedAt) <= ELECTION_MS)
      cluster.fail('lock-lost', at, `at ${cluster.time(failedAt)}: ${why ?? 'a read has failed'}`)
    else cluster.remarks.push(GIVEN_UP)
  }
}
