/**
 * `/v1/agent/self`, `/v1/agent/host` and `/v1/agent/metrics` have the same structure in Consul 1.16.4 and Proconsul.
 */

import assert from 'node:assert/strict'
import { after, before, suite, test } from 'node:test'
import { type AgentProcess, settled, startAgentProcess } from '../../support/process.ts'
import { NO_CONSUL_1_16 } from '../../support/real-consul.ts'
import { makeUntil } from '../../support/until.ts'

const real = process.env.REAL_CONSUL_1_16
const skip = NO_CONSUL_1_16

suite('agent self-description', { skip }, () => {
  let agents: AgentProcess[] = []

  before(async () => {
    const args = ['-dev', '-node=x', '-log-level=err', '-hcl=enable_central_service_config = true']
    agents = [await startAgentProcess(args, { grpc: true })]
    agents.push(await startAgentProcess(args, { command: real, grpc: true }))
    await Promise.all(agents.map((agent) => settled(agent)))
  })
  after(() => Promise.all(agents.map((agent) => agent.kill())))

  test('agent/self has the same sections, names and value types', async () => {
    const [ours, theirs] = await Promise.all(
      agents.map(async (agent) => JSON.parse((await agent.http('GET', '/v1/agent/self')).body) as Sections),
    )
    assert.deepEqual(Object.keys(ours!).sort(), Object.keys(theirs!).sort())
    for (const { Config } of [ours!, theirs!]) assert.match(String(Config!.BuildDate), /^[\d-]{10}T[\d:]{8}Z$/)
    // A release of Consul names its commit.
    const config = ({ Config }: Sections) => ({ ...Config, NodeID: '', BuildDate: '', Revision: '' })
    assert.deepEqual(config(ours!), config(theirs!))
    assert.deepEqual(ours!.Meta, theirs!.Meta)
    assert.deepEqual(Object.keys(ours!.Coord!), Object.keys(theirs!.Coord!))
    // These gossip tags tell Proconsul's servers from Consul's.
    const {
      proconsul: _,
      proconsul_ft: __,
      proconsul_v: _release,
      proconsul_cluster: _cluster,
      proconsul_data: _data,
      ...Tags
    } = ours!.Member!.Tags as Record<string, string>
    assert.deepEqual(kinds({ ...ours!.Member, Tags }), kinds(theirs!.Member))
    const stats = structuredClone(ours!.Stats!) as Record<string, Record<string, string>>
    const realStats = structuredClone(theirs!.Stats!) as Record<string, Record<string, string>>
    delete stats.build!.proconsul
    // Goroutines exist only in Go.
    delete realStats.runtime!.goroutines
    assert.deepEqual(kinds(stats), kinds(realStats))
  })

  test('agent/host and agent/metrics have the same structure', async () => {
    const getBoth = async (path: string) =>
      (await Promise.all(
        agents.map(async (agent) => JSON.parse((await agent.http('GET', path)).body) as Sections),
      )) as [Sections, Sections]
    const [host, realHost] = await getBoth('/v1/agent/host')
    assert.deepEqual(Object.keys(host), Object.keys(realHost))
    for (const part of ['Memory', 'Host', 'Disk'] as const) {
      const ours = { ...host[part] }
      // Proconsul also has the lower-case spellings of Consul 1.8.
      for (const name of Object.keys(ours)) if (name !== name.toLowerCase()) delete ours[name.toLowerCase()]
      assert.deepEqual(kinds(ours), kinds(realHost[part]), part)
    }
    const { total } = host.Memory!
    assert.equal(total, realHost.Memory!.total)
    const cpus = (of: Sections) => (of.CPU as unknown as Record<string, unknown>[]).map(({ mhz: _, ...cpu }) => cpu)
    assert.deepEqual(cpus(host), cpus(realHost))
    const [metrics, realMetrics] = await getBoth('/v1/agent/metrics')
    assert.deepEqual(Object.keys(metrics), Object.keys(realMetrics))
    // The samples are those of one interval of 10 s, which may have had no request.
    let samples: unknown[] = []
    await makeUntil(60_000)('both have a sample of their HTTP requests', async () => {
      samples = (await getBoth('/v1/agent/metrics')).map(({ Samples }) =>
        (Samples as unknown as { Name: string }[]).find(({ Name }) => Name === 'consul.api.http'),
      )
      return !samples.includes(undefined)
    })
    assert.deepEqual(kinds(samples[0]), kinds(samples[1]))
  })
})

type Sections = Record<string, Record<string, unknown>>

/** The same structure, with each value replaced by its type. */
function kinds(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(kinds)
  if (typeof value === 'object' && value !== null) {
    return Object.fromEntries(
      Object.entries(value)
        .sort(([a], [b]) => (a < b ? -1 : 1))
        .map(([name, each]) => [name, kinds(each)]),
    )
  }
  return value === null ? 'null' : typeof value
}
