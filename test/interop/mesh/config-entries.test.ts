/**
 * Compares the responses for config entries of all kinds and name-based intentions with Consul 1.16.4's.
 * REAL_CONSUL_1_16 names its binary; without it a recording is used, which INTEROP_RECORD=1 rewrites:
 *
 *     REAL_CONSUL_1_16=/path/to/consul INTEROP_RECORD=1 node --conditions=proconsul-source --test test/interop/mesh/config-entries.test.ts
 */
import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import { test } from 'node:test'
import { brotliCompressSync, brotliDecompressSync } from 'node:zlib'
import { type AgentProcess, startAgentProcess } from '../../support/process.ts'
import { titleOf } from '../harness/request-table.ts'
import { ENTRY_REQUESTS } from '../http/requests/entries.ts'

const real = process.env.REAL_CONSUL_1_16
const RECORDED = new URL('../testdata/config-entries-1.16.4.json.br', import.meta.url)

/**
 * Fields that Proconsul returns even when empty, like Consul 1.8, and fields that the leader adds later.
 */
const IGNORED_IF_EMPTY = new Set(['Description', 'Meta', 'DefaultAddr', 'DefaultPort', 'ParsedFromCheck'])
const DERIVED = new Set(['Status', 'AutoVirtualIPs', 'ManualVirtualIPs'])
/** Agent-specific indexes and timestamps. */
const VARIABLE_FIELDS = /"((?:Create|Modify)Index|CreatedAt|UpdatedAt|Legacy\w+Time)": ?(?:\d+|"[^"]*")/g
const TRUST_DOMAIN = /[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}(?=\.consul)/g

function comparable(status: number, body: string): string {
  // Error messages are not compared.
  if (status >= 400) return status === 404 ? '404' : 'refused'
  const text = body
    .replace(VARIABLE_FIELDS, '"$1":0')
    .replace(TRUST_DOMAIN, '<cluster>')
    .replace(/"Hash": ?(\d+)/g, '"Hash":"$1"')
  return JSON.stringify(JSON.parse(text), (name, value: unknown) => {
    if (DERIVED.has(name)) return undefined
    return IGNORED_IF_EMPTY.has(name) && isEmpty(value) ? undefined : value
  })
}

function isEmpty(value: unknown): boolean {
  return !value || (typeof value === 'object' && Object.keys(value).length === 0)
}

async function responsesOf(agent: AgentProcess): Promise<string[]> {
  const responses: string[] = []
  for (const { method, url, body } of ENTRY_REQUESTS) {
    const response = await agent.http(method, url, body)
    responses.push(comparable(response.status, response.body))
  }
  return responses
}

async function responses(args: string[], command?: string): Promise<string[]> {
  const agent = await startAgentProcess(['-dev', '-node=x', '-log-level=err', ...args], command ? { command } : {})
  try {
    return await responsesOf(agent)
  } finally {
    await agent.kill()
  }
}

test(`${ENTRY_REQUESTS.length} config entry and intention requests get the same responses as from Consul 1.16.4`, async () => {
  const theirs =
    real === undefined
      ? (JSON.parse(brotliDecompressSync(readFileSync(RECORDED)).toString()) as string[])
      : await responses(['-hcl=ports { grpc_tls = -1 }'], real)
  if (real !== undefined && process.env.INTEROP_RECORD !== undefined) {
    writeFileSync(RECORDED, brotliCompressSync(JSON.stringify(theirs)))
  }
  const ours = await responses([])
  assert.equal(theirs.length, ENTRY_REQUESTS.length, 'the requests have changed: record them again')
  const different = ENTRY_REQUESTS.flatMap((request, i) =>
    ours[i] === theirs[i] ? [] : [`${titleOf(request)}\n  ours:   ${ours[i]}\n  theirs: ${theirs[i]}`],
  )
  // From Consul 1.18, a negative timeout means none.
  const later = 'PUT /v1/config {"Kind":"service-resolver","Name":"web","RequestTimeout":"-7s"}'
  // Consul takes any name for that of the mesh entry.
  const misnamed = 'DELETE /v1/config/mesh/none?cas=5'
  assert.deepEqual(different, [
    `${later}\n  ours:   true\n  theirs: refused`,
    `${misnamed}\n  ours:   refused\n  theirs: false`,
  ])
})
