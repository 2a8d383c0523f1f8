/**
 * Sends thousands of seeded, malformed requests to a live agent (PROCONSUL_FUZZ_SEED, PROCONSUL_FUZZ_COUNT). Each must
 * get a valid HTTP response. Afterwards the agent must still be serving, with no internal errors in its log and bounded
 * memory growth.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { connect, type Socket } from 'node:net'
import { after, before, suite, test } from 'node:test'
import { seededRandom } from '../../../src/base/random.ts'
import type { RawRequest } from '../../interop/harness/raw-http.ts'
import { AGENT_REQUESTS } from '../../interop/http/requests/agent.ts'
import { CATALOG_REQUESTS } from '../../interop/http/requests/catalog.ts'
import { CONFIG_REQUESTS } from '../../interop/http/requests/config.ts'
import { FILTER_REQUESTS } from '../../interop/http/requests/filter.ts'
import { HEALTH_REQUESTS } from '../../interop/http/requests/health.ts'
import { INTENTION_REQUESTS } from '../../interop/http/requests/intention.ts'
import { KV_REQUESTS } from '../../interop/http/requests/kv.ts'
import { OPERATOR_REQUESTS } from '../../interop/http/requests/operator.ts'
import { OVERVIEW_REQUESTS } from '../../interop/http/requests/overview.ts'
import { PROTOCOL_REQUESTS } from '../../interop/http/requests/protocol.ts'
import { QUERY_REQUESTS } from '../../interop/http/requests/query.ts'
import { SESSION_REQUESTS } from '../../interop/http/requests/session.ts'
import { TXN_REQUESTS } from '../../interop/http/requests/txn.ts'
import { Fuzzer } from '../../support/fuzz.ts'
import { type AgentProcess, startAgentProcess } from '../../support/process.ts'

const SEED = Number(process.env.PROCONSUL_FUZZ_SEED ?? 1)
const COUNT = Number(process.env.PROCONSUL_FUZZ_COUNT ?? 4000)
const CONNECTIONS = 8
/** Far longer than any request takes, but below the test timeout. */
const RESPONSE_TIMEOUT_MS = 60_000
/** Maximum memory growth, including the data written during the test. */
const GROWTH_BYTES_MAX = 300 << 20

const BROKEN_QUERY = /\?[\s\S]*%(?![0-9a-f]{2})/i

const SEEDS: RawRequest[] = [
  ...[AGENT_REQUESTS, CATALOG_REQUESTS, CONFIG_REQUESTS, FILTER_REQUESTS, HEALTH_REQUESTS, INTENTION_REQUESTS],
  ...[
    KV_REQUESTS,
    OPERATOR_REQUESTS,
    OVERVIEW_REQUESTS,
    PROTOCOL_REQUESTS,
    QUERY_REQUESTS,
    SESSION_REQUESTS,
    TXN_REQUESTS,
  ],
].flat()

/** Sends one request and reads until the server closes the connection. */
function responseTo(port: number, { method, url, body, headers = {} }: RawRequest): Promise<string> {
  const bytes = Buffer.from(body ?? '')
  const lines = [`${method} ${url} HTTP/1.1`, 'Host: consul', 'Connection: close']
  for (const [name, value] of Object.entries(headers)) lines.push(`${name}: ${value}`)
  if (body !== undefined) lines.push(`Content-Length: ${bytes.length}`)
  return new Promise((done, fail) => {
    const socket: Socket = connect(port, '127.0.0.1')
    const chunks: Buffer[] = []
    const timer = setTimeout(() => {
      fail(new Error('timed out waiting for the response to end'))
      socket.destroy()
    }, RESPONSE_TIMEOUT_MS)
    socket.on('data', (chunk: Buffer) => chunks.push(chunk))
    // The server may reset the connection during the body. Use the data received until then.
    socket.on('error', () => {})
    socket.on('close', () => {
      clearTimeout(timer)
      done(Buffer.concat(chunks).toString('latin1'))
    })
    socket.write(Buffer.concat([Buffer.from(`${lines.join('\r\n')}\r\n\r\n`, 'latin1'), bytes]))
  })
}

function residentBytes({ child }: AgentProcess): number {
  const found = /VmRSS:\s+(\d+) kB/.exec(readFileSync(`/proc/${child.pid}/status`, 'utf8'))
  return Number(found![1]) * 1024
}

suite(`malformed requests, seed ${SEED}`, {
  skip: process.platform !== 'linux' && 'memory is read from /proc',
}, () => {
  let agent: AgentProcess
  before(async () => {
    agent = await startAgentProcess(['-dev', '-node=x', '-log-level=info'])
  })
  after(() => agent?.kill())

  test(`${COUNT} of them leave the agent healthy`, async () => {
    const fuzzer = new Fuzzer(seededRandom(SEED), SEEDS)
    const before = residentBytes(agent)
    await agent.http('PUT', '/v1/kv/kept', 'as it was')
    const failures: string[] = []
    const statuses = new Map<string, number>()
    let left = COUNT
    const work = async () => {
      while (left-- > 0) {
        const request = fuzzer.request()
        const description = JSON.stringify(request).slice(0, 2000)
        const response = await responseTo(agent.ports.http, request).catch((error: Error) => String(error))
        const status = /^HTTP\/1\.1 (\d\d\d) /.exec(response)?.[1]
        statuses.set(status ?? 'none', (statuses.get(status ?? 'none') ?? 0) + 1)
        if (status === undefined) failures.push(`no response: ${response.slice(0, 200)}\n  ${description}`)
        // An empty 500 means that a handler threw, except for an undecodable query, where Consul sends one too.
        const silent = status === '500' && /\r\nContent-Length: 0\r\n/i.test(response)
        if (silent && !BROKEN_QUERY.test(request.url)) failures.push(`an empty 500\n  ${description}`)
      }
    }
    await Promise.all(Array.from({ length: CONNECTIONS }, work))
    assert.deepEqual(failures, [])
    // If all requests were rejected alike, the handlers would not be exercised.
    assert.equal((statuses.get('200') ?? 0) > COUNT / 20, true, JSON.stringify([...statuses]))
    assert.equal((statuses.get('400') ?? 0) > COUNT / 20, true, JSON.stringify([...statuses]))
    assert.equal(agent.child.exitCode, null)
    // Logs arrive asynchronously but in order, so wait for a marker line.
    assert.equal((await agent.http('PATCH', '/v1/agent/self?last-of-all')).status, 405)
    await agent.printed(/last-of-all/)
    const errors = agent
      .output()
      .match(/^.*(Unexpected failure|\[ERR\] |TypeError|RangeError|ReferenceError|at .*\.ts:\d+).*$/gm)
    assert.deepEqual(errors?.slice(0, 10) ?? [], [])
    assert.equal((await agent.http('GET', '/v1/status/leader')).status, 200)
    assert.equal((await agent.http('PUT', '/v1/kv/after', 'v')).body.trim(), 'true')
    assert.equal((await agent.http('GET', '/v1/catalog/nodes')).status, 200)
    const growth = residentBytes(agent) - before
    assert.equal(growth < GROWTH_BYTES_MAX, true, `grew by ${growth >> 20} MiB`)
  })
})
