/**
 * The service topology endpoint must match Consul 1.16.4, whose responses are recorded in
 * testdata/topology-1.16.4.json.gz (set RECORD=1 to update them). If REAL_CONSUL_1_16 is set, Consul is queried live,
 * and each kind of client agent also queries the other's server.
 */

import assert from 'node:assert/strict'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite, test } from 'node:test'
import { gunzipSync, gzipSync } from 'node:zlib'
import { type AgentProcess, startAgentProcess } from '../../support/process.ts'
import { NO_CONSUL_1_16 } from '../../support/real-consul.ts'
import { QUERIES, STEPS, type Step } from './topology-cases.ts'

const RECORDED = join(import.meta.dirname, '../testdata/topology-1.16.4.json.gz')
const real = process.env.REAL_CONSUL_1_16
const skip = NO_CONSUL_1_16
const TOKEN = '6c1a3d3e-4f0e-4b7a-9a52-0d6f0a3f9d11'
const POLL_MS = 50

const DENIED = `-hcl=acl { enabled = true default_policy = "deny" tokens { initial_management = "${TOKEN}" } }`
const NO_PORT = '-hcl=ports { grpc_tls = -1 }'
const ARGS = ['-dev', '-node=x', '-log-level=err', NO_PORT]
const MODES = { allowed: ARGS, denied: [...ARGS, DENIED] }
type Mode = keyof typeof MODES
/** Responses by step and query. */
type Topologies = Record<string, Record<string, unknown>>

const headers = { 'X-Consul-Token': TOKEN }

async function put(agent: AgentProcess, path: string, body: object): Promise<void> {
  const { status, body: text } = await agent.http('PUT', path, JSON.stringify(body), headers)
  assert.equal(status, 200, `${path}: ${text}`)
}

async function applyStep(
  agent: AgentProcess,
  { entries = [], register = [], deregister = [], drop = [] }: Step,
): Promise<void> {
  for (const entry of entries) await put(agent, '/v1/config', entry)
  for (const body of register) await put(agent, '/v1/catalog/register', body)
  for (const body of deregister) await put(agent, '/v1/catalog/deregister', body)
  for (const path of drop)
    assert.equal((await agent.http('DELETE', `/v1/config/${path}`, undefined, headers)).status, 200)
}

interface Neighbor {
  Name: string
}

async function getTopology(agent: AgentProcess, query: string): Promise<unknown> {
  const { status, body } = await agent.http('GET', `/v1/internal/ui/service-topology/${query}`, undefined, headers)
  if (status !== 200) return `${status} ${body.trim()}`
  const found = JSON.parse(body) as { Upstreams: Neighbor[]; Downstreams: Neighbor[] }
  // Consul returns neighbors without instances in random order.
  for (const neighbors of [found.Upstreams, found.Downstreams]) neighbors.sort((a, b) => (a.Name < b.Name ? -1 : 1))
  return found
}

function startServer(args: string[], command: string | undefined): Promise<AgentProcess> {
  return startAgentProcess(args, { token: TOKEN, ...(command !== undefined && { command }) })
}

async function runSteps(mode: Mode, command?: string): Promise<Topologies> {
  const agent = await startServer(MODES[mode], command)
  try {
    const topologies: Topologies = {}
    for (const step of STEPS) {
      await applyStep(agent, step)
      const responses: Record<string, unknown> = {}
      for (const query of QUERIES) responses[query] = await getTopology(agent, query)
      topologies[step.does] = responses
    }
    return topologies
  } finally {
    await agent.kill()
  }
}

suite('service topology', () => {
  const recording = process.env.RECORD === '1' && real !== undefined
  const recorded = (recording ? {} : JSON.parse(gunzipSync(readFileSync(RECORDED)).toString())) as Record<
    Mode,
    Topologies
  >

  for (const mode of ['allowed', 'denied'] as const) {
    test(`with connections ${mode} by default`, async () => {
      const theirs = real === undefined ? recorded[mode] : await runSteps(mode, real)
      if (recording) {
        recorded[mode] = theirs
        writeFileSync(RECORDED, gzipSync(JSON.stringify(recorded)))
      }
      const ours = await runSteps(mode)
      for (const [step, responses] of Object.entries(theirs)) {
        for (const [query, response] of Object.entries(responses)) {
          assert.deepEqual(ours[step]?.[query], response, `${query} after: ${step}`)
        }
      }
    })
  }

  for (const [who, server, client] of [
    ['a Consul client agent queries a Proconsul server', undefined, real],
    ['a Proconsul client agent queries a Consul server', real, undefined],
  ] as const) {
    test(who, { skip }, async () => {
      const agents: AgentProcess[] = []
      const folder = mkdtempSync(join(tmpdir(), 'proconsul-topology-'))
      try {
        const serverAgent = await startServer(ARGS, server)
        agents.push(serverAgent)
        for (const step of STEPS) await applyStep(serverAgent, step)
        const args = ['-node=y', '-bind=127.0.0.1', `-data-dir=${folder}`, NO_PORT]
        args.push(`-retry-join=127.0.0.1:${serverAgent.ports.serfLan}`)
        const clientAgent = await startAgentProcess(args, {
          wait: false,
          ...(client !== undefined && { command: client }),
        })
        agents.push(clientAgent)
        for (const query of QUERIES) {
          const expected = await getTopology(serverAgent, query)
          let got = await getTopology(clientAgent, query).catch(String)
          while (/leader|servers|ECONNREFUSED/.test(String(got))) {
            await new Promise((done) => setTimeout(done, POLL_MS))
            got = await getTopology(clientAgent, query).catch(String)
          }
          assert.deepEqual(got, expected, query)
        }
      } finally {
        await Promise.all(agents.map((agent) => agent.kill()))
        rmSync(folder, { recursive: true, force: true })
      }
    })
  }
})
