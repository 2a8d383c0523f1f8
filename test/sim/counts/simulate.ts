/**
 * A program that counts the work of each operation in three simulated servers and a client agent, and prints it as
 * JSON. It needs a process of its own, because it replaces the clocks and runs with flags of V8 (budgets.ts).
 *
 * The counts are sums over these agents, with ACLs and gossip encryption, and with the real HTTP/1.1 server and WAL on
 * sockets and files in memory. Time is virtual and V8 only interprets, so the machine's speed and load have no effect.
 * Calls and promises are those of the product's own functions. The heap includes the simulator's allocations, and
 * excludes the contents of buffers. Only bench/counts includes TLS, sockets, files and Node's own functions.
 */
import { mock } from 'node:test'
import { promiseHooks } from 'node:v8'
import { type Counts, countAllocation, countCalls, sumOf, weightedSum } from './meter.ts'
import { APPLICATION_RULES, prepareOperations } from './operations.ts'

const SOURCE = new URL('../../../src/', import.meta.url).href
const TOKEN = '00000000-0000-4000-8000-00000000aaaa'
/** Of the network and the disks. Requests then take so little time that hardly any periodic work falls among them. */
const DELAY_MS = 2 ** -12
/** Holds the whole log. */
const SEGMENT_BYTES = 4 << 20
const SETTLE_MS = 30_000
/** Spans the periods of push/pull and anti-entropy. */
const IDLE_SECONDS = 60

const isProduct = (url: string) => url.startsWith(SOURCE) && !url.startsWith(`${SOURCE}sim/`)
const takeCalls = countCalls((url) => (isProduct(url) ? url.slice(SOURCE.length) : undefined))

// The HTTP server uses the thread's clocks and timers instead of its host's. None of its timeouts needs to expire.
let clock = { now: 0 }
performance.now = () => clock.now
Date.now = () => Date.UTC(2026, 0, 1) + Math.floor(clock.now)
mock.timers.enable({ apis: ['setInterval', 'setTimeout'] })

const { Datacenter, ROOT, runIn } = await import('../agents/datacenter.ts')
const { SimTarget } = await import('./target.ts')

/** Counts the promises that the product's own functions create. */
async function countPromises(work: () => Promise<void>): Promise<number> {
  const { prepareStackTrace, stackTraceLimit } = Error
  const creatorOf = (_: Error, sites: NodeJS.CallSite[]) => sites.find((site) => site.getFileName())?.getFileName()
  let promises = 0
  const stop = promiseHooks.onInit(function onInit() {
    const trace: { stack?: string } = {}
    Object.assign(Error, { prepareStackTrace: creatorOf, stackTraceLimit: 3 })
    Error.captureStackTrace(trace, onInit)
    if (isProduct(trace.stack ?? '')) promises++
    Object.assign(Error, { prepareStackTrace, stackTraceLimit })
  })
  await work()
  stop()
  return promises
}

/** Runs the work twice, since counting promises allocates. @returns the counts of one of its units */
async function count(units: number, work: () => Promise<void>): Promise<Counts> {
  const promises = await countPromises(work)
  takeCalls()
  const stopAllocation = countAllocation()
  await work()
  const heapBytes = stopAllocation()
  const functions = takeCalls()
  return weightedSum([{ calls: sumOf(functions), promises, heapBytes, functions }, 1 / units])
}

const acl = { enabled: true, default_policy: 'deny', tokens: { initial_management: ROOT, agent: ROOT, default: TOKEN } }
const dc = new Datacenter(3, { shared: { acl, encrypt: Buffer.alloc(32, 1).toString('base64') } })
const targets = new Map(dc.machines.map((machine) => [machine, new SimTarget(dc, machine, TOKEN)]))
const results: Record<string, Counts> = {}
clock = dc.world
for (const machine of dc.machines) machine.checksInvariants = false
dc.network.latency = () => DELAY_MS
for (const { disk } of dc.machines) disk.configureLog({ delayMs: DELAY_MS, segmentBytes: SEGMENT_BYTES })

await runIn(dc, async () => {
  await dc.json('PUT /v1/acl/policy', { Name: 'application', Rules: APPLICATION_RULES })
  await dc.json('PUT /v1/acl/token', { SecretID: TOKEN, Policies: [{ Name: 'application' }] })
  const leader = await dc.leader()
  const follower = targets.get(dc.servers.find((server) => server !== leader)!)!
  const operations = await prepareOperations({ follower, client: targets.get(dc.client)! })
  await dc.sleep(SETTLE_MS)
  results.idle = await count(IDLE_SECONDS, () => dc.sleep(IDLE_SECONDS * 1000))
  for (const [name, { repeats, run }] of Object.entries(operations)) {
    let serial = 0
    const repeat = async () => {
      for (let i = 0; i < repeats; i++) await run(++serial)
    }
    await repeat()
    results[name] = await count(repeats, repeat)
  }
})
process.stdout.write(JSON.stringify(results), () => process.exit())
