/**
 * Measures rows. Each topology starts once per product; the products then take the load in turn, in alternating order,
 * while the other one idles. That way, drift in the machine's speed affects both alike.
 */
import { mkdirSync } from 'node:fs'
import { CACHE, requireTool } from '../load.ts'
import type { Product } from './agents.ts'
import { type EtcdCluster, etcdSubjectOf, hasEtcdEquivalent, startEtcd } from './etcd.ts'
import { dnsP99Ms, GENERATORS, generateLoad } from './generators.ts'
import { measureMemory } from './memory.ts'
import { profile } from './profile.ts'
import { type LoadRow, type MemoryRow, type Row, subjectOf } from './rows.ts'
import { type Sample, takeSample } from './sample.ts'
import { scoped } from './scoped.ts'
import { type Cluster, TOPOLOGIES } from './topologies.ts'
import type { Subject } from './workload.ts'

export interface Plan {
  rows: Row[]
  /** The baseline first, if there is one. */
  products: Product[]
  pairs: number
  seconds: number
  warmUpSeconds: number
  /** Where to write CPU profiles of the products that have the hook. */
  profileFolder?: string
  /** Path of etcd, to measure it in the KV rows. */
  etcd?: string
}

export interface LoadResult {
  row: LoadRow
  /** For each product, one sample per pair. */
  samples: Sample[][]
  etcd?: Sample[]
}

export interface MemoryResult {
  row: MemoryRow
  /** For each product, one figure per pair. */
  megabytes: number[][]
}

export type Result = LoadResult | MemoryResult

type Schedule = Pick<Plan, 'pairs' | 'seconds' | 'warmUpSeconds'>

const DNS_LATENCY_SECONDS = 1

/** etcd has no target, and gets shorter runs. */
export function referenceSchedule({ pairs, seconds }: Schedule): Schedule {
  return { pairs: Math.min(pairs, 3), seconds: Math.min(seconds, 2), warmUpSeconds: 1 }
}

export async function measureRows(plan: Plan): Promise<Result[]> {
  const loadRows = plan.rows.filter((row) => row.kind === 'load')
  for (const { protocol } of loadRows) requireTool(GENERATORS[protocol])
  mkdirSync(CACHE, { recursive: true })
  // Exit handlers kill the agents and remove their data. Each agent adds some.
  process.setMaxListeners(0)
  for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => process.exit(1))

  const results: Result[] = []
  for (const [topology, rows] of Map.groupBy(loadRows, (row) => row.topology)) {
    await scoped(async (disposables) => {
      const clusters: Cluster[] = []
      for (const product of plan.products) clusters.push(await TOPOLOGIES[topology](disposables, product))
      const etcd =
        plan.etcd && rows.some(hasEtcdEquivalent) ? await startEtcd(disposables, plan.etcd, topology) : undefined
      for (const row of rows) results.push(await measureLoad(plan, row, clusters, etcd))
    })
  }
  for (const row of plan.rows.filter((row) => row.kind === 'memory')) {
    console.error(`measuring ${row.id}`)
    results.push({ row, megabytes: await measureMemory(row, plan.products, plan.pairs) })
  }
  return results
}

async function measureLoad(plan: Plan, row: LoadRow, clusters: Cluster[], etcd?: EtcdCluster): Promise<LoadResult> {
  console.error(`measuring ${row.id}`)
  const subjects = clusters.map((cluster) => subjectOf(row, cluster))
  const samples = await alternate(subjects, plan)
  for (const [i, { profiled }] of plan.products.entries()) {
    if (profiled && plan.profileFolder) await profile(subjects[i]!, plan.seconds, plan.profileFolder, row.id)
  }
  const result: LoadResult = { row, samples }
  const reference = async (subject: Subject) => (await alternate([subject], referenceSchedule(plan)))[0]
  if (etcd !== undefined && hasEtcdEquivalent(row)) result.etcd = await reference(etcdSubjectOf(row, etcd))
  return result
}

/** Warms up and samples each subject, and verifies a response before and after each run. */
async function alternate(subjects: Subject[], { pairs, seconds, warmUpSeconds }: Schedule): Promise<Sample[][]> {
  for (const { workload, verify } of subjects) {
    await verify()
    // Read workers start during the first run, and get the connections of the second.
    for (const duration of [Math.ceil(warmUpSeconds / 2), Math.floor(warmUpSeconds / 2)].filter(Boolean)) {
      await generateLoad(workload, duration)
      await verify()
    }
  }
  const samples = subjects.map((): Sample[] => [])
  for (let pair = 0; pair < pairs; pair++) {
    const order = [...subjects.entries()]
    for (const [i, subject] of pair % 2 === 0 ? order : order.reverse()) {
      samples[i]!.push(await takeSample(subject, seconds))
      await subject.verify()
    }
  }
  for (const [i, { workload }] of subjects.entries()) {
    if (workload.protocol === 'dns') samples[i]![0]!.p99Ms = await dnsP99Ms(workload, DNS_LATENCY_SECONDS)
  }
  return samples
}
