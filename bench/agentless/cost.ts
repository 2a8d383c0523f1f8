/** Compares the CPU time of all agents for a renewal with that for a KV get, each of a random one of many. */
import { loadavg } from 'node:os'
import type { Disposables } from '../../src/base/disposables.ts'
import { median } from '../load.ts'
import type { Agent, Product } from '../table/agents.ts'
import { VALUE } from '../table/data.ts'
import { generateLoad } from '../table/generators.ts'
import { profile, withProfilerHook } from '../table/profile.ts'
import { inPairs, type Sample, takeSample } from '../table/sample.ts'
import { stageCheckout } from '../table/stage.ts'
import type { HttpWorkload, Loadable } from '../table/workload.ts'
import { type Cluster, instanceOf, register, renewalPath, startCluster, writeAll } from './cluster.ts'
import { type Plan, printSection, verdict } from './plan.ts'

const WARM_UP_SECONDS = 3
const KEYS_PER_TRANSACTION = 50

const PLACES: Record<string, (cluster: Cluster) => Agent> = {
  leader: ({ servers }) => servers[0]!,
  follower: ({ servers }) => servers[1]!,
  client: ({ client }) => client,
}

export async function measureCost(disposables: Disposables, plan: Plan): Promise<void> {
  const { leases, pairs, seconds, consul, serverConfig, profileFolder } = plan
  const [staged, profiled] = [await stageCheckout(), profileFolder !== undefined]
  const command = profiled ? withProfilerHook(staged) : staged
  const product: Product = { name: 'Proconsul', command, config: [], serverConfig, profiled }
  const ours = await startCluster(disposables, product, { agentless: { leases: true } })
  const theirs =
    consul && (await startCluster(disposables, { name: 'Consul', command: consul, config: [], serverConfig: [] }))

  console.error(`storing ${leases} leases and keys`)
  const instances = Array.from({ length: leases }, (_, n) => instanceOf('lease', n, leases))
  const keys = instances.map(({ node, id }) => `bench/${node}/${id}`)
  await writeAll(leases, (n) => register(ours.servers[0]!, instances[n]!, { TTL: '1h' }))
  for (const cluster of theirs ? [ours, theirs] : [ours]) await storeKeys(cluster.servers[0]!, keys)

  const [renewals, gets] = [instances.map(renewalPath), keys.map((key) => `/v1/kv/${key}`)]
  const lines: string[] = []
  for (const [place, agentOf] of Object.entries(PLACES)) {
    const subjects = [subjectOf(ours, agentOf(ours), 'PUT', renewals), subjectOf(ours, agentOf(ours), 'GET', gets)]
    if (theirs) subjects.push(subjectOf(theirs, agentOf(theirs), 'GET', gets))
    for (const subject of subjects) await subject.generate(WARM_UP_SECONDS)
    lines.push(lineOf(place, await inPairs(subjects, pairs, (subject) => takeSample(subject, seconds))))
    if (profileFolder === undefined) continue
    await profile(subjects[0]!, seconds, profileFolder, `agentless-renew-${place}`)
    await profile(subjects[1]!, seconds, profileFolder, `agentless-get-${place}`)
  }
  const title = `CPU time of all agents per request, the median of ${pairs} alternating runs of ${seconds} s`
  printSection(title, [...lines, `load average: ${loadavg()[0]!.toFixed(1)}`])
}

function storeKeys(server: Agent, keys: string[]): Promise<void> {
  return writeAll(Math.ceil(keys.length / KEYS_PER_TRANSACTION), (n) => {
    const batch = keys.slice(n * KEYS_PER_TRANSACTION, (n + 1) * KEYS_PER_TRANSACTION)
    return server.api(
      'PUT',
      '/v1/txn',
      batch.map((Key) => ({ KV: { Verb: 'set', Key, Value: btoa(VALUE) } })),
    )
  })
}

function subjectOf(cluster: Cluster, loaded: Agent, method: HttpWorkload['method'], paths: string[]): Loadable {
  const [origin, headers] = [`https://127.0.0.1:${loaded.ports.https}`, { 'x-consul-token': cluster.token }]
  const workload: HttpWorkload = { protocol: 'http/1.1', origin, method, paths, random: true, headers }
  const processes = [...cluster.servers, cluster.client]
  return { processes, loaded, generate: (seconds) => generateLoad(workload, seconds) }
}

function lineOf(place: string, samples: Sample[][]): string {
  const totalUs = ({ cpuUs }: Sample) => Object.values(cpuUs).reduce((sum, us) => sum + us)
  const [renewals = [], gets = [], consulGets] = samples.map((ofSubject) => ofSubject.map(totalUs))
  const ratio = median(renewals.map((us, pair) => us / gets[pair]!))
  const us = (values: number[]) => `${median(values).toFixed(1)} µs`
  const ours = `renewal ${us(renewals)}, KV get ${us(gets)}, ratio ${ratio.toFixed(2)}${verdict(ratio <= 1)}`
  return `at the ${place}: ${ours}${consulGets ? `; Consul's KV get ${us(consulGets)}` : ''}`
}
