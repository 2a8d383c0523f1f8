/**
 * Measures rows. Each topology starts once per product; the products then take the load in turn, in alternating order,
 * while the other one idles. That way, drift in the machine's speed affects both alike.
 */
import { mkdirSync } from 'node:fs'
import { CACHE, requireTool } from '../load.ts'
import { type EtcdCluster, etcdSubjectOf, hasEtcdEquivalent, startEtcd } from './etcd.ts'
import { measureEveryday } from './everyday/measure.ts'
import { type FloorProcess, floorSubjectOf, hasFloor, startFloorServers } from './floor/cluster.ts'
import { dnsP99Ms, GENERATORS, generateLoad, loadableOf } from './generators.ts'
import { measureMemory } from './memory.ts'
import { measureMixed } from './mixed/measure.ts'
import type { LoadResult, Plan, Result } from './plan.ts'
import { profile } from './profile.ts'
import { type LoadRow, subjectOf } from './rows.ts'
import { inPairs, type Sample, takeSample } from './sample.ts'
import { scoped } from './scoped.ts'
import { type Cluster, TOPOLOGIES } from './topologies.ts'
import type { Subject } from './workload.ts'

type Schedule = Pick<Plan, 'pairs' | 'seconds' | 'warmUpSeconds'>

const DNS_LATENCY_SECONDS = 1

/** In the rows that have no target against it, etcd gets shorter runs. */
export function referenceSchedule({ pairs, seconds }: Schedule): Schedule {
  return { pairs: Math.min(pairs, 3), seconds: Math.min(seconds, 2), warmUpSeconds: 1 }
}

export async function measureRows(plan: Plan): Promise<Result[]> {
  const loadRows = plan.rows.filter((row) => row.kind === 'load')
  for (const { protocol } of loadRows) requireTool(GENERATORS[protocol])
  if (loadRows.some(({ etcdTarget }) => etcdTarget !== undefined)) requireTool(GENERATORS.h2)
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
      const floor = plan.floor && rows.some(hasFloor) ? await startFloorServers(disposables) : undefined
      for (const row of rows) results.push(await measureLoad(plan, row, clusters, etcd, floor))
    })
  }
  for (const row of plan.rows.filter((row) => row.kind === 'memory')) {
    console.error(`measuring ${row.id}`)
    results.push({ row, figures: await measureMemory(row, plan.products, plan.pairs) })
  }
  return [...results, ...(await measureEveryday(plan)), ...(await measureMixed(plan))]
}

async function measureLoad(
  plan: Plan,
  row: LoadRow,
  clusters: Cluster[],
  etcd?: EtcdCluster,
  floor?: FloorProcess[],
): Promise<LoadResult> {
  console.error(`measuring ${row.id}`)
  const subjects = clusters.map((cluster) => subjectOf(row, cluster))
  const ofEtcd = etcd && hasEtcdEquivalent(row) ? etcdSubjectOf(row, etcd) : undefined
  const ofFloor = floor && hasFloor(row) ? floorSubjectOf(subjects[0]!.workload, floor) : undefined
  const isEtcdPaired = row.etcdTarget !== undefined
  // Proconsul runs between Consul and etcd, and the floor next to Consul, so that each ratio is of adjacent runs.
  const paired = [ofFloor, ...subjects, isEtcdPaired ? ofEtcd : undefined].filter((each) => each !== undefined)
  const samples = await alternate(paired, plan)
  const samplesOf = (subject: Subject) => samples[paired.indexOf(subject)]!
  for (const [i, { profiled }] of plan.products.entries()) {
    if (profiled && plan.profileFolder)
      await profile(loadableOf(subjects[i]!), plan.seconds, plan.profileFolder, row.id)
  }
  const result: LoadResult = { row, samples: subjects.map(samplesOf), floor: ofFloor && samplesOf(ofFloor) }
  const reference = async (subject: Subject) => (await alternate([subject], referenceSchedule(plan)))[0]
  if (ofEtcd !== undefined) result.etcd = isEtcdPaired ? samplesOf(ofEtcd) : await reference(ofEtcd)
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
  const samples = await inPairs(subjects, pairs, async (subject) => {
    const sample = await takeSample(loadableOf(subject), seconds)
    await subject.verify()
    return sample
  })
  for (const [i, { workload }] of subjects.entries()) {
    if (workload.protocol === 'dns') samples[i]![0]!.p99Ms = await dnsP99Ms(workload, DNS_LATENCY_SECONDS)
  }
  return samples
}
