/**
 * `npm run bench -- workers`: what read workers gain on a load that is cheap to generate and expensive to serve.
 * Two secured, durable servers hold the same catalog: one without workers, one with the default settings. Each request
 * filters all 10,000 checks by an expression that hardly ever repeats.
 */
import assert from 'node:assert/strict'
import { readdirSync, readFileSync } from 'node:fs'
import { availableParallelism } from 'node:os'
import type { Disposables } from '../../src/base/disposables.ts'
import { median, requireTool } from '../load.ts'
import type { Agent } from '../table/agents.ts'
import { nodeName, storeLargeCatalog } from '../table/data.ts'
import { generateLoad, loadableOf } from '../table/generators.ts'
import { jsonOf, probe } from '../table/probe.ts'
import { parseStat } from '../table/processes.ts'
import { inPairs, type Sample, takeSample } from '../table/sample.ts'
import { scoped } from '../table/scoped.ts'
import { stageCheckout } from '../table/stage.ts'
import { makeSecurity, startServer } from '../table/topologies.ts'
import type { HttpWorkload, Subject } from '../table/workload.ts'

const TARGET = 1.6
const FILTERS = 100_000
/** Long enough for the workers to start, load the state and compile their code. */
const WARM_UP_SECONDS = 10
/** Threads with less of the CPU time are not listed. */
const LISTED_SHARE_MIN = 0.05

interface Server extends Subject {
  name: string
  loaded: Agent
  /** The CPU time of each thread over all samples. */
  threadMs: Map<string, number>
}

/** Selects two of a node's ten checks. */
function pathOf(n: number): string {
  const node = n % 1000
  const services = [0, 1].map((i) => `ServiceName == "service-${(node * 10 + i) % 100}"`).join(' or ')
  const filter = `"v1" in ServiceTags and Output != "error ${n}" and (${services}) and Node == "${nodeName(node)}"`
  return `/v1/health/state/any?filter=${encodeURIComponent(filter)}`
}

async function start(disposables: Disposables, name: string, serverConfig: string[]): Promise<Server> {
  const security = await makeSecurity(disposables)
  const product = { name, command: await stageCheckout(), config: [], serverConfig }
  const server = await startServer(disposables, product, security.server, security.managementToken)
  await security.createTokens(server)
  await storeLargeCatalog(server)
  const workload: HttpWorkload = {
    protocol: 'http/1.1',
    origin: `https://127.0.0.1:${server.ports.https}`,
    method: 'GET',
    paths: Array.from({ length: FILTERS }, (_, n) => pathOf(n)),
    random: true,
    headers: { 'x-consul-token': security.token },
  }
  async function verify() {
    const response = await probe(workload)
    const found = (jsonOf(response) as { Node: string; ServiceName: string }[]).map((c) => `${c.Node} ${c.ServiceName}`)
    assert.deepEqual(found, ['node-0 service-0', 'node-0 service-1'])
    return response
  }
  return { name, workload, processes: [server], loaded: server, verify, threadMs: new Map() }
}

function threadTimes(pid: number): Map<string, number> {
  const msOf = (id: string) => parseStat(readFileSync(`/proc/${pid}/task/${id}/stat`, 'utf8')).ownMs
  return new Map(readdirSync(`/proc/${pid}/task`).map((id) => [id, msOf(id)]))
}

async function sample(server: Server, seconds: number): Promise<Sample> {
  const { loaded, threadMs } = server
  const before = threadTimes(loaded.pid)
  const taken = await takeSample(loadableOf(server), seconds)
  for (const [id, ms] of threadTimes(loaded.pid)) threadMs.set(id, (threadMs.get(id) ?? 0) + ms - (before.get(id) ?? 0))
  await server.verify()
  return taken
}

async function describe({ name, loaded, threadMs }: Server, samples: Sample[]): Promise<string> {
  const { Gauges } = await loaded.api<{ Gauges: { Name: string; Value: number }[] }>('GET', '/v1/agent/metrics')
  const workers = Gauges.find(({ Name }) => Name.endsWith('workers.serving'))?.Value
  const totalMs = [...threadMs.values()].reduce((sum, ms) => sum + ms)
  const percent = (ms: number) => `${Math.round((100 * ms) / totalMs)} %`
  const others = [...threadMs].filter(([id, ms]) => id !== String(loaded.pid) && ms >= totalMs * LISTED_SHARE_MIN)
  return [
    `${name}: ${workers} workers, ${Math.round(median(samples.map(({ rate }) => rate)))} requests/s`,
    `${Math.round(median(samples.map(({ cpuUs }) => cpuUs[loaded.role]!)))} µs of CPU time each`,
    `main thread ${percent(threadMs.get(String(loaded.pid))!)}`,
    `other busy threads ${others.map(([, ms]) => percent(ms)).join(' and ') || 'none'}`,
  ].join(', ')
}

/** @param options `server-config` applies to the server with workers */
export async function benchWorkers(options: { pairs: string; seconds: string; 'server-config'?: string[] }) {
  requireTool('wrk')
  for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => process.exit(1))
  await scoped(async (disposables) => {
    const servers = [
      await start(disposables, 'max = 0', ['proconsul { read_workers { max = 0 } }']),
      await start(disposables, options['server-config']?.join(' ') ?? 'defaults', options['server-config'] ?? []),
    ]
    for (const { workload, verify } of servers) {
      await verify()
      await generateLoad(workload, WARM_UP_SECONDS)
    }
    const samples = await inPairs(servers, Number(options.pairs), (server) => sample(server, Number(options.seconds)))
    console.log(`${availableParallelism()} cores, median of ${options.pairs} pairs of ${options.seconds} s`)
    for (const [i, server] of servers.entries()) console.log(`  ${await describe(server, samples[i]!)}`)
    const ratio = median(samples[1]!.map(({ rate }, pair) => rate / samples[0]![pair]!.rate))
    console.log(`  ratio ${ratio.toFixed(2)}, target ${TARGET}${ratio < TARGET ? ': missed' : ''}`)
  })
}
