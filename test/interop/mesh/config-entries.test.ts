/**
 * What Consul 1.16.4 answers about configuration entries of all kinds and intentions by name, held against ours. Without
 * REAL_CONSUL_1_16, which names its binary, what it answered before counts; INTEROP_RECORD=1 beside it records anew:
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

/** Fields that ours has where they are empty, as 1.8 had them; and what only Consul's own controllers and leaders add. */
const PASSED_OVER = new Set(['Description', 'Meta', 'DefaultAddr', 'DefaultPort', 'ParsedFromCheck'])
const DERIVED = new Set(['Status', 'AutoVirtualIPs', 'ManualVirtualIPs'])
/** The agent's own: indexes, moments and ids. */
const OWN = /"((?:Create|Modify)Index|CreatedAt|UpdatedAt|Legacy\w+Time)": ?(?:\d+|"[^"]*")/g
const TRUST_DOMAIN = /[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}(?=\.consul)/g

function comparable(status: number, body: string): string {
  // Why something is refused is said in each one's own words.
  if (status >= 400) return status === 404 ? '404' : 'refused'
  const text = body
    .replace(OWN, '"$1":0')
    .replace(TRUST_DOMAIN, '<cluster>')
    .replace(/"Hash": ?(\d+)/g, '"Hash":"$1"')
  return JSON.stringify(JSON.parse(text), (name, value: unknown) => {
    if (DERIVED.has(name)) return undefined
    return PASSED_OVER.has(name) && isEmpty(value) ? undefined : value
  })
}

function isEmpty(value: unknown): boolean {
  return !value || (typeof value === 'object' && Object.keys(value).length === 0)
}

async function answersOf(agent: AgentProcess): Promise<string[]> {
  const answers: string[] = []
  for (const { method, url, body } of ENTRY_REQUESTS) {
    const answer = await agent.http(method, url, body)
    answers.push(comparable(answer.status, answer.body))
  }
  return answers
}

async function answers(args: string[], command?: string): Promise<string[]> {
  const agent = await startAgentProcess(['-dev', '-node=x', '-log-level=err', ...args], command ? { command } : {})
  try {
    return await answersOf(agent)
  } finally {
    await agent.kill()
  }
}

test(`${ENTRY_REQUESTS.length} requests for entries and intentions are answered as by Consul 1.16.4`, async () => {
  const theirs =
    real === undefined
      ? (JSON.parse(brotliDecompressSync(readFileSync(RECORDED)).toString()) as string[])
      : await answers(['-hcl=ports { grpc_tls = -1 }'], real)
  if (real !== undefined && process.env.INTEROP_RECORD !== undefined) {
    writeFileSync(RECORDED, brotliCompressSync(JSON.stringify(theirs)))
  }
  const ours = await answers([])
  assert.equal(theirs.length, ENTRY_REQUESTS.length, 'the requests have changed: record them anew')
  const different = ENTRY_REQUESTS.flatMap((request, i) =>
    ours[i] === theirs[i] ? [] : [`${titleOf(request)}\n  ours:   ${ours[i]}\n  theirs: ${theirs[i]}`],
  )
  assert.deepEqual(different, [])
})
