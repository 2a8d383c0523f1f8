/**
 * Who calls whom in the mesh, told by ours as the real Consul 1.16.4 tells it. Its answers are recorded
 * (testdata/topology-1.16.4.json.gz, written anew with RECORD=1); where REAL_CONSUL_1_16 names its binary it is asked anew, and
 * agents of either kind ask servers of the other.
 */

import assert from 'node:assert/strict'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite, test } from 'node:test'
import { gunzipSync, gzipSync } from 'node:zlib'
import { type AgentProcess, startAgentProcess } from '../../support/process.ts'
import { NO_CONSUL_1_16 } from '../../support/real-consul.ts'
import { QUESTIONS, STEPS, type Step } from './topology-cases.ts'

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
/** By step, by question. */
type Told = Record<string, Record<string, unknown>>

const headers = { 'X-Consul-Token': TOKEN }

async function put(agent: AgentProcess, path: string, body: object): Promise<void> {
  const { status, body: text } = await agent.http('PUT', path, JSON.stringify(body), headers)
  assert.equal(status, 200, `${path}: ${text}`)
}

async function take(
  agent: AgentProcess,
  { entries = [], register = [], deregister = [], drop = [] }: Step,
): Promise<void> {
  for (const entry of entries) await put(agent, '/v1/config', entry)
  for (const body of register) await put(agent, '/v1/catalog/register', body)
  for (const body of deregister) await put(agent, '/v1/catalog/deregister', body)
  for (const path of drop)
    assert.equal((await agent.http('DELETE', `/v1/config/${path}`, undefined, headers)).status, 200)
}

interface End {
  Name: string
}

async function tell(agent: AgentProcess, question: string): Promise<unknown> {
  const { status, body } = await agent.http('GET', `/v1/internal/ui/service-topology/${question}`, undefined, headers)
  if (status !== 200) return `${status} ${body.trim()}`
  const found = JSON.parse(body) as { Upstreams: End[]; Downstreams: End[] }
  // Neighbours without instances come in any order from the real one.
  for (const ends of [found.Upstreams, found.Downstreams]) ends.sort((a, b) => (a.Name < b.Name ? -1 : 1))
  return found
}

function startServer(args: string[], command: string | undefined): Promise<AgentProcess> {
  return startAgentProcess(args, { token: TOKEN, ...(command !== undefined && { command }) })
}

async function tellAll(mode: Mode, command?: string): Promise<Told> {
  const agent = await startServer(MODES[mode], command)
  try {
    const told: Told = {}
    for (const step of STEPS) {
      await take(agent, step)
      const answers: Record<string, unknown> = {}
      for (const question of QUESTIONS) answers[question] = await tell(agent, question)
      told[step.does] = answers
    }
    return told
  } finally {
    await agent.kill()
  }
}

suite('who calls whom in the mesh', () => {
  const recording = process.env.RECORD === '1' && real !== undefined
  const recorded = (recording ? {} : JSON.parse(gunzipSync(readFileSync(RECORDED)).toString())) as Record<Mode, Told>

  for (const mode of ['allowed', 'denied'] as const) {
    test(`where calls are ${mode} by default`, async () => {
      const theirs = real === undefined ? recorded[mode] : await tellAll(mode, real)
      if (recording) {
        recorded[mode] = theirs
        writeFileSync(RECORDED, gzipSync(JSON.stringify(recorded)))
      }
      const ours = await tellAll(mode)
      for (const [step, answers] of Object.entries(theirs)) {
        for (const [question, answer] of Object.entries(answers)) {
          assert.deepEqual(ours[step]?.[question], answer, `${question} after: ${step}`)
        }
      }
    })
  }

  for (const [who, server, client] of [
    ['an agent of Consul asks our server', undefined, real],
    ['our agent asks a server of Consul', real, undefined],
  ] as const) {
    test(who, { skip }, async () => {
      const agents: AgentProcess[] = []
      const folder = mkdtempSync(join(tmpdir(), 'proconsul-topology-'))
      try {
        const asked = await startServer(ARGS, server)
        agents.push(asked)
        for (const step of STEPS) await take(asked, step)
        const args = ['-node=y', '-bind=127.0.0.1', `-data-dir=${folder}`, NO_PORT]
        args.push(`-retry-join=127.0.0.1:${asked.ports.serfLan}`)
        const asker = await startAgentProcess(args, { wait: false, ...(client !== undefined && { command: client }) })
        agents.push(asker)
        for (const question of QUESTIONS) {
          const expected = await tell(asked, question)
          let got = await tell(asker, question).catch(String)
          while (/leader|servers|ECONNREFUSED/.test(String(got))) {
            await new Promise((done) => setTimeout(done, POLL_MS))
            got = await tell(asker, question).catch(String)
          }
          assert.deepEqual(got, expected, question)
        }
      } finally {
        await Promise.all(agents.map((agent) => agent.kill()))
        rmSync(folder, { recursive: true, force: true })
      }
    })
  }
})
