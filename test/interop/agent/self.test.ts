/** What the real Consul 1.16.4 and ours tell of themselves: parts and the machine, in the same shapes. */

import assert from 'node:assert/strict'
import { after, before, suite, test } from 'node:test'
import { type AgentProcess, settled, startAgentProcess } from '../../support/process.ts'
import { NO_CONSUL_1_16 } from '../../support/real-consul.ts'

const real = process.env.REAL_CONSUL_1_16
const skip = NO_CONSUL_1_16

suite('what agents tell of themselves', { skip }, () => {
  let agents: AgentProcess[] = []

  before(async () => {
    const args = ['-dev', '-node=x', '-log-level=err', '-hcl=enable_central_service_config = true']
    agents = [await startAgentProcess(args)]
    agents.push(await startAgentProcess(args, { command: real }))
    await Promise.all(agents.map((agent) => settled(agent)))
  })
  after(() => Promise.all(agents.map((agent) => agent.kill())))

  test('the agents describe themselves in the same parts, names and kinds of values', async () => {
    const [ours, theirs] = await Promise.all(
      agents.map(async (agent) => JSON.parse((await agent.http('GET', '/v1/agent/self')).body) as Parts),
    )
    assert.deepEqual(Object.keys(ours!).sort(), Object.keys(theirs!).sort())
    const { NodeID: _, ...config } = ours!.Config!
    const { NodeID: __, ...realConfig } = theirs!.Config!
    assert.deepEqual(config, realConfig)
    assert.deepEqual(ours!.Meta, theirs!.Meta)
    assert.deepEqual(Object.keys(ours!.Coord!), Object.keys(theirs!.Coord!))
    assert.deepEqual(kinds(ours!.Member), kinds(theirs!.Member))
    const stats = structuredClone(ours!.Stats!) as Record<string, Record<string, string>>
    const realStats = structuredClone(theirs!.Stats!) as Record<string, Record<string, string>>
    delete stats.build!.proconsul
    // Goroutines are Go's.
    delete realStats.runtime!.goroutines
    assert.deepEqual(kinds(stats), kinds(realStats))
  })

  test('they tell of the machine and of what they measured in the same shapes', async () => {
    const look = async (path: string) =>
      (await Promise.all(agents.map(async (agent) => JSON.parse((await agent.http('GET', path)).body) as Parts))) as [
        Parts,
        Parts,
      ]
    const [host, realHost] = await look('/v1/agent/host')
    assert.deepEqual(Object.keys(host), Object.keys(realHost))
    for (const part of ['Memory', 'Host', 'Disk'] as const) {
      assert.deepEqual(kinds(host[part]), kinds(realHost[part]), part)
    }
    const { total } = host.Memory!
    assert.equal(total, realHost.Memory!.total)
    const cpus = (of: Parts) => (of.CPU as unknown as Record<string, unknown>[]).map(({ mhz: _, ...cpu }) => cpu)
    assert.deepEqual(cpus(host), cpus(realHost))
    const [metrics, realMetrics] = await look('/v1/agent/metrics')
    assert.deepEqual(Object.keys(metrics), Object.keys(realMetrics))
    const shape = (of: Parts) => kinds((of.Samples as unknown as unknown[])[0])
    assert.deepEqual(shape(metrics), shape(realMetrics))
  })
})

type Parts = Record<string, Record<string, unknown>>

/** The same structure with the kinds of its values. */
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
