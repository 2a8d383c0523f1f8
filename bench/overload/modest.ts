/** The modest tenant: paced reads and writes, a lock that it holds as the Go client does, and a lease. */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Agent } from '../table/agents.ts'
import type { Cluster } from './cluster.ts'

const PERIOD_MS = 25
const TTL_MS = 10_000
const LOCK = '/v1/kv/modest/lock'
const LEASE = { Node: 'modest-task', Address: '10.0.0.2' }
const TRANSACTION = [{ KV: { Verb: 'set', Key: 'modest/txn', Value: 'eHh4'.repeat(2048) } }]

export interface Experience {
  /** A request that is still waiting counts with its time so far. */
  p99Ms: number
  failures: number
  /** Its lock, session or lease, at any time since the start. */
  losses: string[]
}

export interface Modest {
  /** @returns what it has seen since the previous call */
  take(): Experience
  stop(): void
}

/** @param shared the agent of the load, if the tenant uses it too; it then also sends bodies that need a turn there */
export async function startModest({ modest, hasLeases }: Cluster, shared?: Agent): Promise<Modest> {
  const { token } = modest
  const agent = shared ?? modest.agent
  const call = <T>(method: 'GET' | 'PUT', path: string, body?: object | string) =>
    agent.api<T>(method, path, body, token)
  let attempts: { sentAt: number; endedAt?: number }[] = []
  let failures = 0
  let isStopped = false
  const losses = new Set<string>()
  const timers: NodeJS.Timeout[] = []

  function every(ms: number, send: (n: number) => Promise<unknown>): void {
    let n = 0
    const once = async () => {
      const attempt: (typeof attempts)[number] = { sentAt: performance.now() }
      attempts.push(attempt)
      await send(n++).catch(() => failures++)
      attempt.endedAt = performance.now()
    }
    timers.push(setInterval(once, ms))
  }

  const { ID } = await call<{ ID: string }>('PUT', '/v1/session/create', { TTL: `${TTL_MS}ms` })
  await call('PUT', `${LOCK}?acquire=${ID}`)
  every(TTL_MS / 2, () => call('PUT', `/v1/session/renew/${ID}`))
  async function monitorLock(): Promise<void> {
    for (let index = 0; !isStopped; await sleep(PERIOD_MS)) {
      const [entry] = await call<{ Session?: string; ModifyIndex: number }[]>(
        'GET',
        `${LOCK}?consistent&index=${index}&wait=2s`,
      )
      if (entry?.Session !== ID) throw new Error('its session has ended')
      index = entry.ModifyIndex
    }
  }
  monitorLock().catch(() => isStopped || losses.add('lock'))

  if (hasLeases) {
    const Check = { Name: 'alive', Status: 'passing', Definition: { TTL: `${TTL_MS}ms` } }
    await call('PUT', '/v1/catalog/register', { ...LEASE, Check })
    every(TTL_MS / 3, () => call('PUT', `/v1/catalog/renew/alive?node=${LEASE.Node}`))
    every(1000, async () => {
      const [check] = await call<{ CreateIndex: number; ModifyIndex: number }[]>('GET', `/v1/health/node/${LEASE.Node}`)
      if (check!.ModifyIndex !== check!.CreateIndex) losses.add('lease')
    })
  }

  const requests = [
    (n: number) => call('PUT', '/v1/kv/modest/key', String(n)),
    () => call('GET', LOCK),
    () => call('GET', '/v1/health/service/consul?passing'),
  ]
  if (shared !== undefined) requests.push(() => call('PUT', '/v1/txn', TRANSACTION))
  every(PERIOD_MS, (n) => requests[n % requests.length]!(n))

  return {
    take() {
      const now = performance.now()
      const times = attempts.map(({ sentAt, endedAt = now }) => endedAt - sentAt).sort((a, b) => a - b)
      const seen = { p99Ms: times[Math.floor(times.length * 0.99)] ?? 0, failures, losses: [...losses] }
      attempts = []
      failures = 0
      return seen
    },
    stop() {
      isStopped = true
      for (const timer of timers) clearInterval(timer)
    },
  }
}
