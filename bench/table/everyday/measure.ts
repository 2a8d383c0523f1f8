/** Measures the everyday rows. The load is light, so all products take it at once, with their requests interleaved. */
import { setTimeout as sleep } from 'node:timers/promises'
import { atRate } from '../mixed/data.ts'
import type { Plan, Result } from '../plan.ts'
import { preciseCpuMs, treePrivateMb, treeResidentMb } from '../processes.ts'
import { profile } from '../profile.ts'
import { scoped } from '../scoped.ts'
import { median } from '../statistics.ts'
import { CHECK_INTERVAL, type EverydayNode, KEYS, LOCAL_CHECKS, SERVICES, startFloorNode, startNode } from './node.ts'
import type { Figure, Request } from './rows.ts'

const PER_SECOND = 20
/** Sent in turn. */
const REQUESTS: Request[] = ['dns', 'get', 'dns', 'put']
/** The runs and the warm-up last this many times as long as those under full load. */
const RUN_FACTOR = 4
const WARM_UP_FACTOR = 10
/**
 * Sent one after another before that, per second of `--warm-up`. An agent runs for months, but at the everyday rate V8
 * needs ten minutes to optimize the code of these requests.
 */
const EARLIER_REQUESTS = 4000

export const EVERYDAY_METHOD = [
  `Everyday: three secured servers and a client agent with ${LOCAL_CHECKS} HTTP checks, each every ${CHECK_INTERVAL}. Of its ${PER_SECOND} requests a second, half are DNS lookups of ${SERVICES} services; the others get and put ${KEYS} keys over HTTPS.`,
  `Everyday runs last ${RUN_FACTOR} times as long, and their warm-up, at the same rate, ${WARM_UP_FACTOR} times. It follows ${EARLIER_REQUESTS} unpaced requests per second of --warm-up.`,
]

export async function measureEveryday(plan: Plan): Promise<Result[]> {
  const rows = plan.rows.filter((row) => row.kind === 'everyday')
  if (rows.length === 0) return []
  console.error('measuring everyday')
  return scoped(async (disposables) => {
    const nodes = await Promise.all(plan.products.map((product) => startNode(disposables, product)))
    if (plan.floor) nodes.push(await startFloorNode(disposables))
    async function runAll(seconds: number): Promise<Record<Figure, number>[]> {
      for (const node of nodes) await node.useFollower()
      const offsetMs = 1000 / PER_SECOND / nodes.length
      return Promise.all(nodes.map((node, i) => sleep(i * offsetMs).then(() => run(node, seconds))))
    }
    await Promise.all(nodes.map((node) => sendUnpaced(node, plan.warmUpSeconds * EARLIER_REQUESTS)))
    await runAll(plan.warmUpSeconds * WARM_UP_FACTOR)
    const pairs: Record<Figure, number>[][] = []
    while (pairs.length < plan.pairs) pairs.push(await runAll(plan.seconds * RUN_FACTOR))
    for (const [i, node] of nodes.entries()) {
      if (plan.products[i]?.profiled && plan.profileFolder) await profileNode(node, plan.seconds, plan.profileFolder)
    }
    return rows.map((row) => {
      const figures = nodes.map((_, i) => pairs.map((pair) => pair[i]![row.figure]))
      return { row, figures: figures.slice(0, plan.products.length), floor: figures[plan.products.length] }
    })
  })
}

async function sendUnpaced({ send }: EverydayNode, requests: number): Promise<void> {
  for (let i = 0; i < requests; i++) await send[REQUESTS[i % REQUESTS.length]!]()
}

async function run({ client, send }: EverydayNode, seconds: number): Promise<Record<Figure, number>> {
  const timesUs: Record<Request, number[]> = { dns: [], get: [], put: [] }
  const cpuBeforeMs = preciseCpuMs(client.pid)
  await atRate(PER_SECOND, seconds, async (i) => {
    const request = REQUESTS[i % REQUESTS.length]!
    timesUs[request].push(1000 * (await send[request]()))
  })
  return {
    dns: median(timesUs.dns),
    get: median(timesUs.get),
    put: median(timesUs.put),
    cpu: (preciseCpuMs(client.pid) - cpuBeforeMs) / seconds,
    memory: treeResidentMb(client.pid),
    private: treePrivateMb(client.pid),
  }
}

function profileNode(node: EverydayNode, seconds: number, folder: string): Promise<void> {
  const generate = async (duration: number) => {
    await run(node, duration)
    return { requests: PER_SECOND * duration, rate: PER_SECOND }
  }
  const subject = { processes: [node.client, ...node.servers], loaded: node.client, generate }
  return profile(subject, seconds * RUN_FACTOR, folder, 'everyday')
}
