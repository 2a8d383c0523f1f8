/** The figures of the churn soak that the HTTP API gives. */
import { inspectArchive } from '../../../src/agent/raft/archive.ts'
import { each } from '../../../src/sim/disk.ts'
import { detectFailure } from './agents.ts'
import { type ChurnCluster, call, type Figure } from './cluster.ts'
import type { Cycle } from './cycle.ts'

/** The time until the first probe of a crashed agent is random, so the shortest of a few trials counts. */
const DETECTION_TRIALS = 3
const DETECTION_ALLOWANCE_MS = 2000
/** Only the leader has the series of its tasks, and some appear with the first event of their kind. */
const SERIES_ALLOWANCE = 100

export async function detectionTime(cycle: Cycle): Promise<Figure> {
  const times: number[] = []
  for (let n = 0; n < DETECTION_TRIALS; n++) times.push(await detectFailure(cycle, cycle.name(`trial-${n}`)))
  return { name: 'detection time', value: Math.min(...times), unit: 'ms', allowance: DETECTION_ALLOWANCE_MS }
}

export async function series(cluster: ChurnCluster): Promise<Figure[]> {
  const lines: string[] = []
  for (const agent of [...cluster.servers, cluster.client]) {
    const text = String(await call(cluster, agent, 'GET /v1/agent/metrics?format=prometheus'))
    lines.push(...text.split('\n').filter((line) => /^\w/.test(line)))
  }
  // The gauge of a leaf certificate lasts as long as the certificate, which is days.
  const isDue = (line: string) => cluster.skip !== undefined || !line.startsWith('consul_leaf_certs_')
  const ofRemoved = lines.filter((line) => line.includes('churn-') && isDue(line))
  return [
    {
      name: 'series',
      value: new Set(lines.filter(isDue).map((line) => line.replace(/ \S+$/, ''))).size,
      unit: 'count',
      allowance: SERIES_ALLOWANCE,
    },
    { name: 'series of removed objects', value: ofRemoved.length, unit: 'count', allowance: 0 },
  ]
}

/** The first comparison of the replicas adds one record, at a time that depends on the elections. */
const allowanceOf = (recordType: string) => (recordType === 'SystemMetadata' ? 1 : 0)

/** The replicated state, by the type of its records in a snapshot. */
export async function snapshotRecords(cluster: ChurnCluster): Promise<Figure[]> {
  const archive = await call(cluster, cluster.client, 'GET /v1/snapshot')
  const { tally } = await cluster.outside(() => inspectArchive(each([archive])))
  // Tombstones last 15 minutes.
  return tally.records
    .filter(({ name }) => cluster.skip !== undefined || name !== 'Tombstone')
    .map(({ name, count }) => ({
      name: `records of type ${name}`,
      value: count,
      unit: 'count',
      allowance: allowanceOf(name),
    }))
}
