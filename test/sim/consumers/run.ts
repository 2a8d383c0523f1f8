/** One run: rounds of writes under faults, after each of which all consumers must recover and follow single changes. */
import type { Millis } from '../../../src/base/text/units.ts'
import { prepareProcess, watched } from '../agents/runtime.ts'
import { Cluster, type Tracing } from './cluster.ts'
import { Consumer } from './consumer.ts'
import { injectFault } from './faults.ts'
import { History, Token } from './history.ts'
import type { View } from './reads.ts'
import { consumerSpecs } from './specs.ts'
import { Workload } from './workload.ts'

const ROUNDS = 3
const CALM_STEPS = 6
/** For the servers to elect a leader and catch up, and for gossip to find them again. */
const HEALTHY_MS: Millis = 120_000
/**
 * From then on, for consumers to recover. It outlasts their backoff, but not the 30 s after which an event stream
 * polls.
 */
const RECOVERY_MS: Millis = 20_000
/** For a change to arrive while nothing fails. A view may be 1.5 s old, and some consumers poll. */
const CALM_MS: Millis = 3_000

export interface Outcome {
  violations: string[]
  trace: string[]
  /** By kind of consumer, how often their results changed. */
  updates: Map<string, number>
}

export async function simulate(seed: number, tracing: Tracing = {}): Promise<Outcome> {
  await prepareProcess()
  const tokens = [0, 1, 2].map((number) => new Token(number))
  const defaultToken = tokens[seed % tokens.length]!
  const cluster = new Cluster(seed, { defaultToken: defaultToken.secret, ...tracing })
  const history = new History()
  const consumers = consumerSpecs(cluster, tokens, defaultToken).map((spec) => new Consumer(cluster, history, spec))
  const { world, violations, trace } = cluster
  const crashed = (error: unknown) => cluster.fail(error instanceof Error ? `${error.stack}` : String(error))
  let isOver = false
  async function script(): Promise<void> {
    const workload = new Workload(cluster, history, tokens)
    await Promise.all(cluster.machines.map((machine) => machine.start()))
    await becomeHealthy(cluster)
    await workload.setUp()
    for (const consumer of consumers) consumer.spec.follow(consumer).catch(crashed)
    await converge(cluster, consumers, RECOVERY_MS)
    for (let round = 0; round < ROUNDS; round++) await runRound(cluster, workload, consumers)
    isOver = true
  }
  world.onError = crashed
  async function run(): Promise<void> {
    script().catch(crashed)
    if (!(await world.run(3_600_000, () => isOver || violations.length > 0))) cluster.fail('the run hangs')
  }
  try {
    await watched(run, crashed)
  } finally {
    for (const machine of cluster.machines) machine.crash()
  }
  const updates = new Map<string, number>()
  for (const { spec, updates: count } of consumers) updates.set(spec.kind, (updates.get(spec.kind) ?? 0) + count)
  return { violations, trace, updates }
}

async function runRound(cluster: Cluster, workload: Workload, consumers: Consumer[]): Promise<void> {
  function step(): Promise<boolean> {
    const draw = cluster.random.float()
    if (draw < 0.07) return workload.restore()
    if (draw < 0.12) return workload.save()
    return draw < 0.3 ? workload.changeToken() : workload.write()
  }
  let isFaulty = true
  async function injectFaults(): Promise<void> {
    for (let count = 1 + cluster.random.int(2); count > 0; count--) await injectFault(cluster)
    isFaulty = false
  }
  async function keepWriting(): Promise<void> {
    while (isFaulty) {
      await step()
      await cluster.sleep(cluster.random.int(300))
    }
  }
  await Promise.all([injectFaults(), keepWriting()])
  await becomeHealthy(cluster)
  await converge(cluster, consumers, RECOVERY_MS)
  for (let i = 0; i < CALM_STEPS; i++) {
    await step()
    await converge(cluster, consumers, i === 0 ? RECOVERY_MS : CALM_MS)
  }
}

async function becomeHealthy(cluster: Cluster): Promise<void> {
  if (!(await cluster.within(HEALTHY_MS, () => cluster.isHealthy()))) cluster.fail('the cluster does not recover')
  cluster.note('the cluster is healthy')
}

/** Every consumer must come to agree with a consistent read with its token, without a further write. */
async function converge(cluster: Cluster, consumers: Consumer[], ms: Millis): Promise<void> {
  const reads = new Map<string, View | undefined>()
  const differences = new Map<Consumer, string>()
  async function agree(): Promise<boolean> {
    differences.clear()
    for (const consumer of consumers) {
      const { read, token } = consumer.spec
      const key = read.url + token.name
      // A write that failed may still take effect, so a result that differs is read again.
      let fresh = reads.get(key)
      if (fresh === undefined || consumer.difference(fresh) !== undefined) {
        fresh = await read.fresh(cluster, cluster.pick(cluster.servers), token.secret)
        reads.set(key, fresh)
      }
      const difference = fresh === undefined ? `a fresh read of ${read.url} fails` : consumer.difference(fresh)
      if (difference !== undefined) differences.set(consumer, difference)
    }
    return differences.size === 0
  }
  const start = cluster.world.now
  while (!(await agree()) && cluster.violations.length === 0) {
    const elapsedMs = cluster.world.now - start
    for (const [{ spec }, difference] of differences) {
      const backoffMs = spec.token.changes > 0 ? (spec.backoffMs ?? 0) : 0
      if (elapsedMs > ms + backoffMs) cluster.fail(`after ${elapsedMs} ms, ${difference}`)
    }
    await cluster.sleep(200)
  }
}
