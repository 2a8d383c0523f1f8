/**
 * `npm run bench -- sites`: how long a failover and its end take, and how far a replicated key lags. There are two
 * datacenters with a server each, and a client agent in the secondary. A relay delays the calls between the servers.
 */
import { Resolver } from 'node:dns/promises'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { createServer, connect as dial, type Socket } from 'node:net'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { type Consul, connect } from '../../src/api/index.ts'
import { CACHE, median } from '../load.ts'
import { cpuMs, type StartedAgent, startAgent } from '../targets.ts'

const ROUND_TRIP_MS = 100
const SAMPLES = 20
const KEYS = Number(process.env.BENCH_KEYS ?? 100_000)
const TXN_OPS = 100
const WAIT_MS = 120_000
const IDLE_MS = 10_000

const show = (what: string, result: string) => console.log(`${what.padEnd(58)}${result.padStart(28)}`)
const showTimes = (what: string, times: number[]) =>
  show(what, `${median(times).toFixed(0)} ms, at most ${Math.max(...times).toFixed(0)}`)

/** Listens where the WAN knows the server, and passes everything on after half of the round trip. */
async function startRelay(address: string, port: number): Promise<() => void> {
  const pass = (from: Socket, to: Socket) => {
    from.setNoDelay().on('data', (data) => setTimeout(() => to.write(data), ROUND_TRIP_MS / 2))
    from.on('close', () => setTimeout(() => to.destroy(), ROUND_TRIP_MS / 2)).on('error', () => {})
  }
  const relay = createServer((caller) => {
    const server = dial(port, '127.0.0.1')
    pass(caller, server)
    pass(server, caller)
  })
  await once(relay.listen(port, address), 'listening')
  return () => relay.close()
}

/** @returns the milliseconds until the condition holds */
async function timeUntil(what: string, condition: () => Promise<boolean>): Promise<number> {
  const startedAt = performance.now()
  while (!(await condition().catch(() => false))) {
    if (performance.now() - startedAt > WAIT_MS) throw new Error(`timed out waiting for ${what}`)
    await sleep(2)
  }
  return performance.now() - startedAt
}

async function switches(primary: Consul, local: Consul, dnsPort: number): Promise<void> {
  const [remotePort, localPort] = [8001, 8002]
  const Check = { TTL: '1h', Status: 'passing' } as const
  await primary.agent.registerService({ Name: 'web', Port: remotePort, Check })
  await local.agent.registerService({ Name: 'web', Port: localPort, Check })
  await primary.failover.set({ Service: 'web', Nearest: true })
  await timeUntil('the target', async () => (await local.failover.list()).value[0]!.Reachable.length > 0)
  const resolver = new Resolver()
  resolver.setServers([`127.0.0.1:${dnsPort}`])
  const times = new Map<string, number[]>()
  for (let n = 0; n < 2 * SAMPLES; n++) {
    const [name, status, port] =
      n % 2 === 0 ? (['failover', 'critical', remotePort] as const) : (['return', 'passing', localPort] as const)
    let { index } = (await local.health.service('web', { passing: true })).meta
    const watched = async () => {
      const { value, meta } = await local.health.service('web', { passing: true, index })
      index = meta.index
      return value[0]?.Service.Port === port
    }
    const [watch, dns] = await Promise.all([
      timeUntil('the watch', watched),
      timeUntil('DNS', async () => (await resolver.resolveSrv('web.service.consul'))[0]!.port === port),
      local.agent.updateCheck('service:web', status),
    ])
    for (const [key, ms] of [[`${name}, for a watch`, watch] as const, [`${name}, in DNS`, dns] as const])
      times.set(key, [...(times.get(key) ?? []), ms])
    await sleep(200)
  }
  for (const [what, each] of times) showTimes(what, each)
}

async function lag(primary: Consul, local: Consul): Promise<void> {
  const times: number[] = []
  for (let n = 0; n < SAMPLES; n++) {
    const { index } = (await local.kv.get('config/0')).meta
    const woken = local.kv.get('config/0', { index })
    await sleep(200)
    const startedAt = performance.now()
    await Promise.all([primary.kv.put('config/0', `${n}`), woken])
    times.push(performance.now() - startedAt)
  }
  showTimes('a write in the primary, for a watch in the secondary', times)
}

/** Repeats a cheap request. @returns the longest wait */
async function longestWait(url: string, method: string, until: Promise<unknown>): Promise<number> {
  let isDone = false
  const stop = () => (isDone = true)
  until.then(stop, stop)
  let longest = 0
  for (; !isDone; await sleep(5)) {
    const startedAt = performance.now()
    await (await fetch(url, { method })).arrayBuffer()
    longest = Math.max(longest, performance.now() - startedAt)
  }
  return longest
}

async function firstCopy(primary: Consul, local: Consul, servers: StartedAgent[]): Promise<void> {
  const Value = Buffer.alloc(100, 'v').toString('base64')
  for (let from = 0; from < KEYS; from += TXN_OPS) {
    const ops = Array.from({ length: TXN_OPS }, (_, n) => ({ KV: { Verb: 'set', Key: `config/${from + n}`, Value } }))
    const response = await fetch(`${servers[0]!.http}/v1/txn`, { method: 'PUT', body: JSON.stringify(ops) })
    if (!response.ok) throw new Error(await response.text())
    await response.arrayBuffer()
  }
  await primary.kvReplication.set('config/')
  const copied = timeUntil('the copy', async () => {
    await sleep(100)
    return (await local.kvReplication.list()).value[0]?.State === 'current'
  })
  const longest = async (method: string, path: string) => {
    const waits = await Promise.all(servers.map(({ http }) => longestWait(`${http}/v1/${path}`, method, copied)))
    return `${waits.map((ms) => ms.toFixed(0)).join(' and ')} ms`
  }
  const [pauses, writes] = await Promise.all([longest('GET', 'status/leader'), longest('PUT', 'kv/other')])
  show(`the first copy of ${KEYS} keys of 100 bytes`, `${((await copied) / 1000).toFixed(1)} s`)
  show('the longest pause meanwhile: primary, secondary', pauses)
  show('the slowest write meanwhile: primary, secondary', writes)
}

async function showIdle(what: string, servers: StartedAgent[]): Promise<void> {
  await sleep(IDLE_MS)
  const before = servers.map(({ pid }) => cpuMs(pid))
  await sleep(IDLE_MS)
  const rates = servers.map(({ pid }, n) => ((1000 * (cpuMs(pid) - before[n]!)) / IDLE_MS).toFixed(1))
  show(`idle CPU time ${what}: primary, secondary`, `${rates.join(' and ')} ms/s`)
}

export async function benchSites(command: string): Promise<void> {
  await using cleanup = new AsyncDisposableStack()
  const folder = mkdtempSync(join(CACHE, 'bench-'))
  cleanup.defer(() => rmSync(folder, { recursive: true, force: true }))
  async function start(name: string, datacenter: string, ...args: string[]): Promise<StartedAgent> {
    const place = [`-node=bench-${name}`, `-datacenter=${datacenter}`, `-data-dir=${join(folder, name)}`]
    const agent = await startAgent('proconsul', command, [...place, '-hcl=primary_datacenter = "dc1"', ...args])
    return cleanup.adopt(agent, () => agent.stop())
  }
  const servers: StartedAgent[] = []
  for (const n of [1, 2]) {
    const wan = `127.0.0.${n + 1}`
    const server = await start(
      `s${n}`,
      `dc${n}`,
      '-server',
      '-bootstrap',
      `-serf-wan-bind=${wan}`,
      `-advertise-wan=${wan}`,
    )
    cleanup.defer(await startRelay(wan, server.serverPort))
    servers.push(server)
  }
  const client = await start('client', 'dc2', `-retry-join=127.0.0.1:${servers[1]!.serfLanPort}`)
  const [primary, secondary, local] = [...servers, client].map(({ http }) => connect({ address: http })) as [
    Consul,
    Consul,
    Consul,
  ]
  const { Addr, Port } = (await primary.agent.members({ wan: true }))[0]!
  await secondary.agent.join(`${Addr}:${Port}`, { wan: true })
  await timeUntil('the federation', async () => (await primary.catalog.datacenters()).length === 2)

  console.log(`${ROUND_TRIP_MS} ms of round trip; the median and the maximum of ${SAMPLES}`)
  await showIdle('without declarations', servers)
  await switches(primary, local, client.dnsPort)
  await firstCopy(primary, local, servers)
  await lag(primary, local)
  await showIdle('with them', servers)
}
