/** A light load on new clusters, minute by minute, and then no load (see ../README.md). */
import { mkdirSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import type { Disposables } from '../../src/base/disposables.ts'
import { CACHE } from '../load.ts'
import type { Agent } from '../table/agents.ts'
import { get, KEYS, put } from '../table/everyday/node.ts'
import { atRate, storeMixedData } from '../table/mixed/data.ts'
import { preciseCpuMs, treeResidentMb } from '../table/processes.ts'
import { scoped } from '../table/scoped.ts'
import { stageCheckout } from '../table/stage.ts'
import { median } from '../table/statistics.ts'
import { TimedHttp } from '../table/timed-http.ts'
import { startClient, startProductionServers } from '../table/topologies.ts'

const USAGE = `Usage: npm run bench -- light [--minutes 5] [COMMAND ...]

Compares each command with the first. The default is $REAL_CONSUL_1_16, and this checkout.`
/** At exactly 20, every request of a minute would fall on the same phase of the servers' timers. */
const PER_SECOND = 1196 / 60
const SETTLE_MS = 10_000
const IDLE_SECONDS = 20

interface Cluster {
  servers: Agent[]
  client: Agent
  /** A connection to a follower. */
  http: TimedHttp
}

type Figures = Record<string, number>

async function startCluster(disposables: Disposables, command: string): Promise<Cluster> {
  const product = { name: command, command, config: [], serverConfig: [] }
  const { agents: servers, security } = await startProductionServers(disposables, product)
  const [leader, follower] = servers as [Agent, Agent]
  await storeMixedData(leader, { services: 1, keys: KEYS })
  const client = await startClient(disposables, product, leader, 'client', security.client, security.managementToken)
  const http = new TimedHttp(follower.ports.https, security.token)
  disposables.defer(() => http.close())
  return { servers, client, http }
}

const sumOver = (agents: Agent[], read: (pid: number) => number) => agents.reduce((sum, { pid }) => sum + read(pid), 0)

async function loadForAMinute({ servers, http }: Cluster): Promise<Figures> {
  const [getsMs, putsMs]: [number[], number[]] = [[], []]
  const cpuBeforeMs = sumOver(servers, preciseCpuMs)
  await atRate(PER_SECOND, 60, async (i) => {
    if (i % 2 === 0) getsMs.push(await get(http))
    else putsMs.push(await put(http))
  })
  return {
    'get, ms': median(getsMs),
    'put, ms': median(putsMs),
    "servers' CPU, ms/s": (sumOver(servers, preciseCpuMs) - cpuBeforeMs) / 60,
    "servers' memory, MB": sumOver(servers, treeResidentMb),
  }
}

async function idle({ servers, client }: Cluster): Promise<Figures> {
  await sleep(SETTLE_MS)
  const [serversBeforeMs, clientBeforeMs] = [sumOver(servers, preciseCpuMs), preciseCpuMs(client.pid)]
  await sleep(IDLE_SECONDS * 1000)
  return {
    "servers' CPU, ms/s": (sumOver(servers, preciseCpuMs) - serversBeforeMs) / IDLE_SECONDS,
    "client's CPU, ms/s": (preciseCpuMs(client.pid) - clientBeforeMs) / IDLE_SECONDS,
  }
}

/** Runs a phase on all clusters at once, with their requests interleaved, and prints a line for each figure. */
async function compare(title: string, clusters: Cluster[], phase: (cluster: Cluster) => Promise<Figures>) {
  const offsetMs = 1000 / PER_SECOND / clusters.length
  const [reference, ...others] = await Promise.all(
    clusters.map((cluster, i) => sleep(i * offsetMs).then(() => phase(cluster))),
  )
  for (const [name, base] of Object.entries(reference!)) {
    const cells = others.flatMap((figures) => [figures[name]!.toPrecision(3), (figures[name]! / base).toFixed(2)])
    const columns = [base.toPrecision(3), ...cells].map((cell) => cell.padStart(8))
    console.log(`${title}: ${name}`.padEnd(32), columns.join(''))
  }
}

const { values, positionals } = parseArgs({
  options: { help: { type: 'boolean' }, minutes: { type: 'string', default: '5' } },
  allowPositionals: true,
})
const consul = process.env.REAL_CONSUL_1_16
if (values.help || (positionals.length === 0 && !consul)) console.log(USAGE)
else {
  // Each agent's folder has a listener that removes it at the exit.
  process.setMaxListeners(0)
  mkdirSync(CACHE, { recursive: true })
  const commands = positionals.length > 0 ? positionals : [consul!, await stageCheckout()]
  await scoped(async (disposables) => {
    const clusters = await Promise.all(commands.map((command) => startCluster(disposables, command)))
    for (let minute = 1; minute <= Number(values.minutes); minute++)
      await compare(`minute ${minute}`, clusters, loadForAMinute)
    await compare('idle', clusters, idle)
  })
}
