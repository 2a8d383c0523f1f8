/**
 * The real Consul 1.16.4 and ours, side by side: both in dev mode with the same node name, asked the same requests in the
 * same order. Whatever differs and is not in the table of known-differences.ts fails.
 *
 * REAL_CONSUL_1_16 names the real one's binary; without it, ours is held against answers that were recorded. When a table
 * changes, record it anew, by its name:
 *
 *     REAL_CONSUL_1_16=/path/to/consul INTEROP_RECORD=kv,txn node --conditions=proconsul-source --test test/interop/http/differential.test.ts
 */

import assert from 'node:assert/strict'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { suite, test } from 'node:test'
import { type AgentProcess, startAgentProcess } from '../../support/process.ts'
import { NO_CONSUL_1_16 } from '../../support/real-consul.ts'
import { SideBySide } from '../harness/differential.ts'
import { SMOOTHED, type Smooth } from '../harness/ignored-fields.ts'
import { EXPLAINED, type Explained } from '../harness/known-differences.ts'
import { DescribedAnswers, ELSEWHERE } from '../harness/openapi-check.ts'
import { Recording } from '../harness/recording.ts'
import { get, type Request } from '../harness/request-table.ts'
import { missing } from './random-routes.ts'
import { RANDOM_TABLES, ROUTE_REQUESTS, SEED, TABLES } from './tables.ts'

const real = process.env.REAL_CONSUL_1_16
/** Tables to be recorded. Alone, then: the others are not asked. */
const wanted = process.env.INTEROP_RECORD?.split(',')

const ARGS = ['-dev', '-node=x', '-log-level=err', '-hcl=enable_central_service_config = true']
// A name that is that of no node is looked for among the beginnings of ids: by chance `b2` would be found.
const OUR_ID = '-node-id=77777777-7777-4777-8777-777777777777'
const REAL_ID = '-node-id=99999999-9999-4999-8999-999999999999'

suite('side by side with the real Consul', () => {
  const described = new DescribedAnswers()
  const used = new Set<Explained | Smooth>()

  for (const [table, requests] of Object.entries({ ...TABLES, ...RANDOM_TABLES })) {
    const isRecorded = Recording.exists(table) && !(table in RANDOM_TABLES && SEED !== 1)
    const other = !isRecorded && NO_CONSUL_1_16
    const skip = wanted !== undefined && !wanted.includes(table) ? 'not to be recorded' : other
    test(`${table}: ${requests.length} requests are answered alike`, { skip }, async () => {
      const found = await compare(table, requests)
      assert.equal(found.length, 0, `${found.length} differ:\n${found.join('\n')}`)
    })
  }

  async function compare(table: string, requests: readonly Request[]): Promise<string[]> {
    const starts = [startAgentProcess([...ARGS, OUR_ID])]
    if (real !== undefined) {
      starts.push(startAgentProcess([...ARGS, REAL_ID, '-hcl=ports { grpc_tls = -1 }'], { command: real }))
    }
    try {
      const [ours, live] = await Promise.all(starts)
      const theirs = live ?? Recording.of(table)
      assert.ok(theirs, `${table} was never recorded`)
      const both = new SideBySide(ours!, theirs, EXPLAINED)
      both.heard = (who, asked, answer) => {
        if (who === 'ours') described.hear(asked, answer)
      }
      await both.begin()
      const found = await both.differences(requests)
      both.close()
      for (const each of [...both.used, ...both.smoothed]) used.add(each)
      if (wanted?.includes(table)) both.record(table, requests)
      return found
    } finally {
      for (const start of await Promise.allSettled(starts)) if (start.status === 'fulfilled') await start.value.kill()
    }
  }

  test('every answer is as it is described to be', { skip: wanted !== undefined }, () => {
    const faults = described.faults()
    assert.equal(faults.length, 0, `${faults.length} faults:\n${faults.join('\n')}`)
  })

  const whole = wanted === undefined && real !== undefined
  test('every operation that is described was asked for', {
    skip: NO_CONSUL_1_16 || (!whole && 'only some tables are compared'),
  }, () => {
    const unanswered = described.unanswered()
    assert.deepEqual(
      unanswered.filter((operation) => !ELSEWHERE.test(operation)),
      [],
    )
    assert.ok(unanswered.length > 0)
  })

  test('every explanation explains something', {
    skip: NO_CONSUL_1_16 || (!whole && 'only some tables are compared'),
  }, () => {
    assert.deepEqual(
      [...EXPLAINED, ...SMOOTHED].filter((each) => !used.has(each)).map(({ reason }) => reason),
      [],
    )
  })
})

/** A server that answers each path with a line of headers and a body of its own. */
async function fake(answers: Record<string, { status?: number; header?: [string, string]; body?: string }>) {
  const server = createServer((request, response) => {
    const { status = 200, header = ['X-A', 'b'], body = '' } = answers[request.url!]!
    response.sendDate = false
    response.setHeader(...header).writeHead(status)
    response.end(body)
  })
  await new Promise<void>((done) => server.listen(0, '127.0.0.1', done))
  const { port } = server.address() as AddressInfo
  const ports = { http: port, dns: 1, server: 1, serfLan: 1, serfWan: 1 }
  return { agent: { ports } as AgentProcess, close: () => server.close() }
}

test('every route is asked for, with every method and parameter that is described', () => {
  assert.deepEqual(missing(ROUTE_REQUESTS), [])
  // That what is missing is found.
  const [first, ...others] = missing(ROUTE_REQUESTS.filter(({ url }) => !url.startsWith('/v1/status/')))
  assert.deepEqual([first, others.length], ['GET /v1/status/leader', 3])
})

test('the comparison finds a status, a header, a body, an id and an order of indexes that differ, and nothing else', async () => {
  const id = (digit: string) => `${digit.repeat(8)}-0000-0000-0000-000000000000`
  const row = (index: number, own: string) => ({ body: `{"ID": "${own}", "ModifyIndex": ${index}}` })
  const same = { '/same': { body: 'x' }, '/status': {}, '/header': {}, '/body': { body: 'x' } }
  const ours = await fake({
    ...same,
    '/1': row(5, id('a')),
    '/2': row(6, id('b')),
    '/3': row(7, id('a')),
    '/4': row(8, id('c')),
  })
  const theirs = await fake({
    ...{
      '/same': { body: 'x' },
      '/status': { status: 201 },
      '/header': { header: ['x-a', 'b'] },
      '/body': { body: 'y' },
    },
    ...{ '/1': row(50, id('d')), '/2': row(70, id('e')), '/3': row(71, id('e')), '/4': row(60, id('f')) },
  })
  const both = new SideBySide(ours.agent, theirs.agent, [])
  const found = await both.differences(get('', ['/same', '/status', '/header', '/body', '/1', '/2', '/3', '/4', '/1']))
  both.close()
  ours.close()
  theirs.close()
  assert.deepEqual(
    found.map((line) => line.split('\n')[0]),
    ['GET /status', 'GET /header', 'GET /body', 'GET /3', 'GET /4'],
  )
})
