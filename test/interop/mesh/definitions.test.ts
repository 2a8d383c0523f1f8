/**
 * Registers random service definitions from a file and over HTTP, and compares the agent's services and checks and the
 * catalog's rows with Consul 1.16.4's. Without REAL_CONSUL_1_16 a recording is used, which INTEROP_RECORD=1 rewrites.
 * With it, INTEROP_SEED selects other definitions.
 */
import assert from 'node:assert/strict'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite, test } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import { isDeepStrictEqual } from 'node:util'
import { brotliCompressSync, brotliDecompressSync } from 'node:zlib'
import { type AgentProcess, startAgentProcess } from '../../support/process.ts'
import { makeUntil } from '../../support/until.ts'
import { CENTRAL_ENTRIES, type Definition, randomDefinitions } from './random-definitions.ts'

const real = process.env.REAL_CONSUL_1_16
const SEED = Number((real && process.env.INTEROP_SEED) || 1)
const COUNT = 120
/** The sidecars' checks dial these ports, so they are outside the range of the other tests. */
const PORTS = { grpc_tls: -1, sidecar_min_port: 1001, sidecar_max_port: 1255 }
const LISTENING = 'Connect Sidecar Listening'
const until = makeUntil(150_000)

type Row = Record<string, unknown>
/** What became of one definition. */
type Outcome = Record<string, unknown>

/** These depend on timing. */
const IGNORED = new Set(['CreateIndex', 'ModifyIndex', 'Output', 'consul-virtual'])

/** Leaves out empty values, which Proconsul keeps for older clients. */
function comparable(value: unknown): unknown {
  if (typeof value !== 'object' || value === null) return value || undefined
  const entries = Object.entries(value)
    .map(([name, each]) => [name, IGNORED.has(name) ? undefined : comparable(each)] as const)
    .filter(([, each]) => each !== undefined)
  if (entries.length === 0) return undefined
  return Array.isArray(value) ? entries.map(([, each]) => each) : Object.fromEntries(entries)
}

/** Consul appends the upstreams from config entries in random order. */
function withSortedUpstreams(_: string, value: Row): unknown {
  if (!Array.isArray(value?.Upstreams)) return value
  const key = (upstream: Row) =>
    upstream.LocalBindPort || upstream.LocalBindSocketPath ? '' : String(upstream.DestinationName)
  return { ...value, Upstreams: value.Upstreams.toSorted((a, b) => key(a).localeCompare(key(b))) }
}

async function get<T>(agent: AgentProcess, path: string): Promise<T> {
  return JSON.parse((await agent.http('GET', path)).body, withSortedUpstreams)
}

/** The address that a sidecar's default check dials, which only its output shows. Go takes no host for loopback. */
function dialedBy(checks: Row[]): string | undefined {
  const output = checks.find(({ Name }) => Name === LISTENING)?.Output ?? ''
  return /\S*:\d+(?=:)/.exec(String(output))?.[0].replace(/^:/, '127.0.0.1:')
}

async function outcomes(agent: AgentProcess, definitions: Definition[], statuses: number[]): Promise<Outcome[]> {
  const services = await get<Record<string, Row>>(agent, '/v1/agent/services')
  const checks = Object.values(await get<Record<string, Row>>(agent, '/v1/agent/checks'))
  const { Services: rows } = await get<{ Services: Record<string, Row> }>(agent, '/v1/catalog/node/x')
  const checkRows = await get<Row[]>(agent, '/v1/health/node/x')
  // The status of an alias follows that of its service after a delay.
  const checksOf = (all: Row[], id: string) =>
    all
      .filter(({ ServiceID }) => ServiceID === id)
      .map((check) => ({ ...check, Status: check.Type === 'ttl' && check.Status }))
      .toSorted((a: Row, b: Row) => String(a.CheckID).localeCompare(String(b.CheckID)))
  const partsOf = (id: string) => ({
    service: services[id],
    checks: checksOf(checks, id),
    dials: services[id]?.Address !== 'localhost' && dialedBy(checksOf(checks, id)),
    row: rows[id],
    checkRows: checksOf(checkRows, id),
  })
  return definitions.map(({ id, name }, i) => {
    const outcome = {
      status: statuses[i],
      own: partsOf(String(id ?? name)),
      sidecar: partsOf(`${id ?? name}-sidecar-proxy`),
    }
    return comparable(outcome) as Outcome
  })
}

/** Whether every proxy has its central configuration, the catalog has everything, and the default checks have run. */
async function isSynced(agent: AgentProcess): Promise<boolean> {
  type Service = { Kind?: string; Proxy?: { Config?: Row } }
  const isMerged = ({ Kind, Proxy: proxy }: Service) => !Kind || proxy?.Config?.merged === true
  const services = await get<Record<string, Service>>(agent, '/v1/agent/services')
  const node = await get<{ Services: Record<string, Service> }>(agent, '/v1/catalog/node/x')
  const checks = Object.values(await get<Record<string, Row>>(agent, '/v1/agent/checks'))
  const checkRows = new Set((await get<Row[]>(agent, '/v1/health/node/x')).map(({ CheckID }) => CheckID))
  return (
    Object.entries(services).every(
      ([id, own]) => isMerged(own) && id in node.Services && isMerged(node.Services[id]!),
    ) && checks.every(({ CheckID, Name, Output }) => checkRows.has(CheckID) && (Name !== LISTENING || Output !== ''))
  )
}

async function register(source: 'file' | 'api', definitions: Definition[], command?: string): Promise<Outcome[]> {
  const folder = mkdtempSync(join(tmpdir(), 'proconsul-definitions-'))
  const file = join(folder, 'agent.json')
  writeFileSync(file, JSON.stringify({ ports: PORTS, services: source === 'file' ? definitions : [] }))
  const args = ['-dev', '-node=x', '-log-level=err', `-config-file=${file}`]
  const agent = await startAgentProcess(args, command ? { command } : {})
  try {
    for (const entry of CENTRAL_ENTRIES)
      assert.equal((await agent.http('PUT', '/v1/config', JSON.stringify(entry))).status, 200)
    const statuses: number[] = []
    for (const definition of source === 'api' ? definitions : [])
      statuses.push((await agent.http('PUT', '/v1/agent/service/register', JSON.stringify(definition))).status)
    await until('the catalog to have all services', async () => (await isSynced(agent)) || delay(500, false))
    return await outcomes(agent, definitions, statuses)
  } finally {
    // Each proxy keeps a blocking query for its central configuration, which the check for leaks would await.
    await agent.kill('SIGKILL')
    rmSync(folder, { recursive: true, force: true })
  }
}

/** The paths at which two values differ, with both values. */
function differences(ours: unknown, theirs: unknown, path = ''): string[] {
  if (isDeepStrictEqual(ours, theirs)) return []
  if (typeof ours !== 'object' || typeof theirs !== 'object')
    return [`${path}: ours ${JSON.stringify(ours)}, theirs ${JSON.stringify(theirs)}`]
  const names = new Set([...Object.keys(ours!), ...Object.keys(theirs!)])
  return [...names].flatMap((name) => differences((ours as Row)[name], (theirs as Row)[name], `${path}.${name}`))
}

suite('service definitions', { concurrency: true }, () => {
  for (const source of ['file', 'api'] as const) {
    test(`${COUNT} definitions by ${source} give the same services, checks and rows as in Consul 1.16.4`, async () => {
      const definitions = randomDefinitions(SEED, COUNT, source)
      const recording = new URL(`../testdata/definitions-${source}-1.16.4.json.br`, import.meta.url)
      const theirs = real
        ? await register(source, definitions, real)
        : (JSON.parse(brotliDecompressSync(readFileSync(recording)).toString()) as Outcome[])
      if (real && process.env.INTEROP_RECORD) writeFileSync(recording, brotliCompressSync(JSON.stringify(theirs)))
      const ours = await register(source, definitions)
      const different = definitions.flatMap((definition, i) => {
        const found = differences(ours[i], theirs[i])
        return found.length === 0 ? [] : [[JSON.stringify(definition), ...found].join('\n  ')]
      })
      assert.equal(different.length, 0, different.join('\n'))
    })
  }
})
