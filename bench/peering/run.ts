/**
 * `npm run bench -- peering`: a health change across a peering, the recovery from a killed leader, and a first
 * import. Each product peers with itself. PEERING_BENCH_SERVICES changes the size of the import.
 */
import { performance } from 'node:perf_hooks'
import { setTimeout as sleep } from 'node:timers/promises'
import { figure } from '../figure.ts'
import { median } from '../load.ts'
import { cpuMs, type TargetName } from '../targets.ts'
import { type Cluster, call, exportAll, peer, type Server, startCluster, until, withClusters } from './cluster.ts'

const SERVICES = Number(process.env.PEERING_BENCH_SERVICES ?? 1_000)
const INSTANCES = 10
/** Health changes per round. The first round is a warm-up. */
const CHANGES = 100
/** Time for a blocking query to reach its server. */
const BLOCK_MS = 10
/** Consul's pauses between dials grow with each kill, so more kills would take minutes. */
const KILLS: Record<TargetName, number> = { consul: 2, proconsul: 3 }
/** An import is verified after its index has stood still for this long. */
const QUIET_MS = 1_000
const TXN_OPS_MAX = 64

type Commands = Record<TargetName, string>
type Instances = { Service: { Port: number }; Checks: { Status: string }[] }[]

export async function benchPeering(commands: Commands, { pairs }: { pairs: string }): Promise<void> {
  console.log(
    `\n  ${'peering'.padEnd(52)}${'Consul'.padStart(9)}${'Proconsul'.padStart(11)}${'ratio'.padStart(8)}   target`,
  )
  const rounds = await measureHealthChanges(commands, Number(pairs))
  const ratio = median(rounds.map((round) => round.proconsul / round.consul))
  const [theirs, ours] = [median(rounds.map((round) => round.consul)), median(rounds.map((round) => round.proconsul))]
  print('a health change reaches a blocking query', theirs, ours, ratio, target('ratio ≤ 1', ratio <= 1))

  const [before, after] = [await measureKills(commands, 'consul'), await measureKills(commands, 'proconsul')]
  for (const role of ['acceptor', 'dialer'] as const) {
    const worst = (kills: Kill[], fromKill: boolean) =>
      Math.max(...kills.map((kill) => kill[role] - (fromKill ? 0 : kill.elected)))
    const resumed = worst(after, false)
    print(
      `resumed after a new leader of the ${role}, at worst`,
      worst(before, false),
      resumed,
      undefined,
      target('≤ 2 s', resumed <= 2000),
    )
    print('  from the kill', worst(before, true), worst(after, true))
  }

  const consul = await measureImport(commands.consul, SERVICES)
  const small = await measureImport(commands.proconsul, SERVICES)
  const share = small.ms / consul.ms
  print(
    `${SERVICES} services of ${INSTANCES} instances are imported`,
    consul.ms,
    small.ms,
    share,
    target('ratio ≤ 0.33', share <= 1 / 3),
  )
  print('  CPU time of both servers', consul.cpuMs, small.cpuMs, small.cpuMs / consul.cpuMs)
  const large = await measureImport(commands.proconsul, 10 * SERVICES)
  const growth = large.ms / small.ms
  print(
    `${10 * SERVICES} services; the ratio is to ${SERVICES}`,
    undefined,
    large.ms,
    growth,
    target('ratio ≤ 12', growth <= 12),
  )
  print('  CPU time of both servers', undefined, large.cpuMs, large.cpuMs / small.cpuMs)
}

const target = (text: string, isMet: boolean) => (isMet ? text : `${text}  missed`)

function print(what: string, theirs: number | undefined, ours: number, ratio?: number, goal = ''): void {
  const [consul, proconsul] = [theirs === undefined ? '' : figure(theirs, 'ms'), figure(ours, 'ms')]
  const cells = `${consul.padStart(9)}${proconsul.padStart(11)}${(ratio?.toFixed(2) ?? '').padStart(8)}`
  console.log(`  ${what.padEnd(52)}${cells}   ${goal}`)
}

function register(server: Server, i: number, Status: string, Port = 80): Promise<unknown> {
  return call(server, 'PUT', '/v1/catalog/register', {
    Node: `node-${i}`,
    Address: `10.0.0.${i + 1}`,
    Service: { Service: 'web', Tags: ['v1'], Port },
    Check: { CheckID: 'alive', Name: 'alive', ServiceID: 'web', Status },
  })
}

const readImport = (at: Cluster, from: Cluster, query = '') =>
  call<Instances>(at.servers[0]!, 'GET', `/v1/health/service/web?peer=${from.name}${query}`)

/** @returns each round's median time from sending the write until the peer's query returns */
function measureHealthChanges(commands: Commands, rounds: number): Promise<Record<TargetName, number>[]> {
  const names = ['consul', 'proconsul'] as const
  const starting = names.flatMap((name) => ['east', 'west'].map((cluster) => startCluster(commands[name], cluster)))
  return withClusters(starting, async (...all) => {
    const pairs = names.map((name, i) => ({ name, east: all[2 * i]!, west: all[2 * i + 1]! }))
    for (const { east, west } of pairs) {
      await peer(east, west)
      for (let i = 0; i < INSTANCES; i++) await register(east.servers[0]!, i, 'passing')
      await exportAll(east, west)
      await until('web is imported', async () => {
        return (await readImport(west, east)).body.filter(({ Checks }) => Checks.length > 0).length === INSTANCES
      })
    }
    const results: Record<TargetName, number>[] = []
    for (let round = 0; round <= rounds; round++) {
      const result = { consul: 0, proconsul: 0 }
      for (const { name, east, west } of round % 2 === 0 ? pairs : pairs.toReversed()) {
        const times: number[] = []
        for (let i = 0; i < CHANGES; i++) times.push(await timeChange(east, west, i % 2 === 0 ? 'critical' : 'passing'))
        result[name] = median(times)
      }
      results.push(result)
    }
    return results.slice(1)
  })
}

async function timeChange(from: Cluster, to: Cluster, status: string): Promise<number> {
  async function seen(index: number): Promise<number> {
    const reply = await readImport(to, from, `&index=${index}&wait=30s`)
    return reply.body[0]?.Checks[0]?.Status === status ? performance.now() : seen(reply.index)
  }
  const returned = seen((await readImport(to, from)).index)
  await sleep(BLOCK_MS)
  const sentAt = performance.now()
  const [, seenAt] = await Promise.all([register(from.servers[0]!, 0, status), returned])
  return seenAt - sentAt
}

/** Milliseconds from the kill until a write succeeded, and until it had reached the peer for each role. */
type Kill = Record<'elected' | 'acceptor' | 'dialer', number>

/** A cluster of three servers accepts one peer and dials another, so that each kill measures both roles. */
function measureKills(commands: Commands, name: TargetName): Promise<Kill[]> {
  const starting = [3, 1, 1].map((size, i) => startCluster(commands[name], `dc${i}`, size))
  return withClusters(starting, async (hub, dialing, accepting) => {
    await peer(hub, dialing)
    await peer(accepting, hub)
    await exportAll(hub, dialing, accepting)
    const arrivals = (port: number) =>
      Promise.all(
        [dialing, accepting].map((at) =>
          until('the change is imported', async () => (await readImport(at, hub)).body[0]?.Service.Port === port),
        ),
      )
    await register(hub.servers[0]!, 0, 'passing', 1)
    await arrivals(1)
    const kills: Kill[] = []
    for (let port = 2; kills.length < KILLS[name]; port++) {
      await until('three servers vote', async () => {
        const { body } = await call<{ FailureTolerance: number }>(
          hub.servers[0]!,
          'GET',
          '/v1/operator/autopilot/health',
        )
        return body.FailureTolerance === 1
      })
      const address = (await call<string>(hub.servers[0]!, 'GET', '/v1/status/leader')).body
      const leader = hub.servers.find(({ ports }) => address.endsWith(`:${ports[2]}`))!
      const others = hub.servers.filter((server) => server !== leader)
      const killedAt = performance.now()
      await leader.process.kill()
      // A write to a follower would wait for its retry instead of the election.
      let successor: Server | undefined
      const electedAt = await until('another server leads', async () => {
        const now = (await call<string>(others[0]!, 'GET', '/v1/status/leader')).body
        successor = others.find(({ ports }) => now.endsWith(`:${ports[2]}`))
        return successor
      })
      await until('the leader takes writes', () => register(successor!, 0, 'passing', port))
      const [acceptor, dialer] = (await arrivals(port)).map((at) => at - killedAt) as [number, number]
      kills.push({ elected: electedAt - killedAt, acceptor, dialer })
      if (kills.length < KILLS[name]) await leader.restart()
    }
    return kills
  })
}

/** Measures from writing the `exported-services` entry until the importer's last write. */
function measureImport(command: string, services: number): Promise<{ ms: number; cpuMs: number }> {
  return withClusters([startCluster(command, 'east'), startCluster(command, 'west')], async (east, west) => {
    const [exporter, importer] = [east.servers[0]!, west.servers[0]!]
    await peer(east, west)
    await fillCatalog(exporter, services)
    await sleep(QUIET_MS)
    const usedCpuMs = () => cpuMs(exporter.process.child.pid!) + cpuMs(importer.process.child.pid!)
    const [startedAt, cpuBefore] = [performance.now(), usedCpuMs()]
    let last = { index: 0, ms: 0, cpuMs: 0 }
    await exportAll(east, west)
    await until('all is imported', async () => {
      // The index of a service that never existed is that of the peer's whole catalog.
      const { index } = await call(importer, 'GET', '/v1/health/service/absent?peer=east')
      const ms = performance.now() - startedAt
      if (index !== last.index) last = { index, ms, cpuMs: usedCpuMs() - cpuBefore }
      if (ms - last.ms < QUIET_MS) return false
      const { body } = await call<{ ChecksPassing: number }[]>(importer, 'GET', '/v1/internal/ui/services?peer=east')
      return body.filter(({ ChecksPassing }) => ChecksPassing === INSTANCES).length === services
    })
    const after = await call(importer, 'GET', '/v1/health/service/absent?peer=east')
    if (after.index !== last.index) throw new Error('the import went on while it was verified')
    return last
  })
}

/** Registers as many nodes as services. Each instance has a check, and each node has instances of ten services. */
async function fillCatalog(server: Server, services: number): Promise<void> {
  async function apply(ops: object[]): Promise<void> {
    const batches = Array.from({ length: Math.ceil(ops.length / TXN_OPS_MAX) }, (_, i) => i * TXN_OPS_MAX).values()
    const work = async () => {
      for (const at of batches) await call(server, 'PUT', '/v1/txn', ops.slice(at, at + TXN_OPS_MAX))
    }
    await Promise.all(Array.from({ length: 4 }, work))
  }
  await apply(
    Array.from({ length: services }, (_, n) => {
      const ID = `00000000-0000-4000-8000-${String(n).padStart(12, '0')}`
      return { Node: { Verb: 'set', Node: { ID, Node: `node-${n}`, Address: `10.1.${(n >> 8) & 255}.${n & 255}` } } }
    }),
  )
  const instances = Array.from({ length: services * INSTANCES }, (_, i) => {
    const [Node, ID] = [`node-${i % services}`, `service-${Math.floor(i / INSTANCES)}`]
    const Service = { ID, Service: ID, Port: 8000, Tags: ['v1', 'eu'], Meta: { version: '1.2.3' } }
    const Check = { Node, CheckID: `${ID}-alive`, Name: 'alive', Status: 'passing', ServiceID: ID }
    return [{ Service: { Verb: 'set', Node, Service } }, { Check: { Verb: 'set', Check } }]
  })
  await apply(instances.flat())
}
