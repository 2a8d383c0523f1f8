/** Bounds what one request at a time costs each agent, in counts, which do not depend on the machine. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { BUSY_CALLS } from '../../src/agent/dispatch/servers/leader-route.ts'
import type { Host } from '../../src/host/host.ts'
import { Datacenter, runIn } from './agents/datacenter.ts'

const REQUESTS = 100
/** Per request, for heartbeats, gossip and the like. */
const BACKGROUND_MAX = 0.5

/**
 * Writes to TCP connections, callbacks at the end of an event loop tick, timers that are set, and writes to the WAL.
 */
const COSTS = ['messages', 'deferrals', 'timers', 'appends'] as const
type Cost = (typeof COSTS)[number]
type Role = 'client' | 'leader' | 'followers'

/** A cost that is not named is 0. Those of the two followers are added up. */
const BOUNDS: Record<string, Record<Role, Partial<Record<Cost, number>>>> = {
  'PUT /v1/kv/a': {
    client: { messages: 1, deferrals: 2, timers: 1 },
    leader: { messages: 3, deferrals: 3, appends: 1 },
    followers: { messages: 2, appends: 2 },
  },
  'GET /v1/kv/a': {
    client: { messages: 1, deferrals: 2, timers: 1 },
    leader: { messages: 1, deferrals: 1 },
    followers: {},
  },
  'GET /v1/kv/a?consistent': {
    client: { messages: 1, deferrals: 2, timers: 1 },
    leader: { messages: 2, deferrals: 4, timers: 1 },
    followers: { messages: 1 },
  },
}

function instrument(host: Host, count: (cost: Cost) => void): void {
  const { soon, wake, disk, http } = host
  const counted =
    <A extends unknown[], R>(cost: Cost, run: (...args: A) => R) =>
    (...args: A) => {
      count(cost)
      return run(...args)
    }
  host.soon = counted('deferrals', soon)
  host.wake = counted('timers', wake)
  host.disk = async (...args) => {
    const opened = await disk(...args)
    const openLog = () => opened.openLog().then((log) => ({ ...log, write: counted('appends', log.write) }))
    return { ...opened, openLog }
  }
  // The real listener serves requests in a task of the scheduler (host/http-server/batch.ts).
  host.http = (bind, bodyBytesMax, handle) =>
    http(
      bind,
      bodyBytesMax,
      (request) => new Promise((done) => host.scheduler.defer('http', () => done(handle(request)))),
    )
}

test('a lone request through a client agent takes few messages, deferrals, timers and writes', (t) => {
  const dc = new Datacenter(3)
  const events: { ip: string; cost: Cost }[] = []
  for (const machine of dc.machines)
    machine.onHost = (host) => instrument(host, (cost) => events.push({ ip: machine.ip, cost }))
  dc.network.latency = () => 0.25
  dc.network.observe = (route) => {
    const [protocol, ip = ''] = route.split(/[ :]/)
    if (protocol === 'tcp') events.push({ ip, cost: 'messages' })
  }
  async function repeat(request: string, times: number): Promise<void> {
    for (let i = 0; i < times; i++) assert.match(await dc.send(request), /^200 /)
  }
  return runIn(dc, async () => {
    await dc.sleep(5000)
    const roles: Record<string, Role> = { [dc.client.ip]: 'client', [(await dc.leader()).ip]: 'leader' }
    await repeat('PUT /v1/kv/a', 2 * BUSY_CALLS)
    const exceeded: string[] = []
    for (const [request, byRole] of Object.entries(BOUNDS)) {
      events.length = 0
      await repeat(request, REQUESTS)
      for (const [role, bounds] of Object.entries(byRole)) {
        const own = events.filter(({ ip }) => (roles[ip] ?? 'followers') === role)
        const mean = (cost: Cost) => own.filter((event) => event.cost === cost).length / REQUESTS
        const line = `${request}, ${role}: ${COSTS.map((cost) => `${mean(cost)} ${cost}`).join(', ')}`
        t.diagnostic(line)
        if (COSTS.some((cost) => mean(cost) > (bounds[cost] ?? 0) + BACKGROUND_MAX)) exceeded.push(line)
      }
    }
    assert.deepEqual(exceeded, [])
  })
})
