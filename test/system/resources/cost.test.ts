/** A short seeded run of `npm run bench -- cost`, without what depends on the clock: crashes, refusals and memory. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ContentDealer, casesOf } from '../../../bench/cost/cases.ts'
import { TOKENS } from '../../../bench/cost/data.ts'
import type { Finding } from '../../../bench/cost/findings.ts'
import { Session } from '../../../bench/cost/session.ts'
import { allOperations, listIds, runSuite, type SuiteOptions } from '../../../bench/cost/suite.ts'
import { seededRandom } from '../../../src/base/random.ts'
import { methods } from '../../../src/core/methods/index.ts'
import { GRPC_METHODS } from '../../../src/wire/rpc/grpc-methods.ts'
import { ROOT } from '../../support/process.ts'

const SEED = Number(process.env.PROCONSUL_COST_SEED ?? 1)
const skip = process.platform !== 'linux' && 'needs Linux'
/** Of the cases that are not always run. */
const SAMPLED_SHARE = 0.01
/** These take seconds each. An agent syncs a file for each check that is registered with it. */
const NEVER_SAMPLED = /^(retention |unreadable |load |PUT \/v1\/agent\/(service|check)\/register )/
const ALWAYS = [
  /^PUT \/v1\/catalog\/register \| body\.Service\.Proxy\.Config\.k \| nested .* narrow$/,
  /^retention GET \/v1\/health\/service\/ \| path .* anonymous$/,
  /^unreadable PUT \/v1\/txn .* anonymous$/,
  /^load (tiny chunks|unfinished HTTP\/2 bodies|unread HTTP\/1.1 responses)$/,
]

const OPTIONS: SuiteOptions = {
  checkout: ROOT,
  via: 'client',
  seed: SEED,
  contents: 1,
  jobs: 1,
  climbs: false,
  replays: false,
  findingsMax: 0,
  selects: () => true,
  report: (finding) => assert.fail(JSON.stringify(finding)),
}

test('every RPC method has cases', () => {
  const covered = new Set(allOperations().map(({ id }) => id.split(' ')[1]))
  for (const [method, declared] of Object.entries(GRPC_METHODS)) {
    if (covered.has(declared.path.split('/').at(-1))) covered.add(method)
  }
  assert.deepEqual(
    Object.keys(methods).filter((method) => !covered.has(method)),
    [],
  )
})

test('no sampled request crashes an agent or leaves memory behind', { skip }, async () => {
  const random = seededRandom(SEED)
  const ids = listIds(OPTIONS)
  for (const pattern of ALWAYS)
    assert.ok(
      ids.some((id) => pattern.test(id)),
      `no case matches ${pattern}`,
    )
  const isSampled = (id: string) => !NEVER_SAMPLED.test(id) && random.float() < SAMPLED_SHARE
  const selected = new Set(ids.filter((id) => isSampled(id) || ALWAYS.some((pattern) => pattern.test(id))))
  const findings: Finding[] = []
  const totals = await runSuite({
    ...OPTIONS,
    selects: (id) => selected.has(id),
    report: (each) => findings.push(each),
  })
  assert.deepEqual(findings, [])
  assert.ok(totals.accepted > totals.cases / 10, `only ${totals.accepted} of ${totals.cases} cases were accepted`)
})

test('requests over a limit are refused, and those within it accepted', { skip }, async (t) => {
  const session = await Session.start({ checkout: ROOT, via: 'client', memoryLimitMb: 1024 }, OPTIONS.report)
  t.after(() => session.stop())
  const dealer = new ContentDealer(seededRandom(SEED), 0)
  const operations = allOperations(session.ids)
  const limited: [operation: string, place: string, within: number, over: number][] = [
    ['GET /v1/kv/', 'headers.user-agent | letters', 10_000, 2 << 20],
    ['PUT /v1/kv/', 'body | letters', 500_000, 600_000],
    ['PUT /v1/txn', 'body | equal items', 60, 200],
    ['PUT /v1/catalog/register', 'body.Service.Proxy.Config.k | nested maps', 10, 990],
    ['rpc Catalog.Register', 'Service.Proxy.Config.k | nested maps', 10, 990],
    ['grpc GetSupportedDataplaneFeatures', 'message | unknown fields', 10, 600_000],
  ]
  for (const [id, place, within, over] of limited) {
    const operation = operations.find((each) => each.id === id)!
    const { request } = casesOf(operation, dealer).find((each) => each.id.startsWith(`${id} | ${place} |`))!
    // Not `session.send`, which gives up on agents that seem idle, as they do on a busy machine.
    const send = (size: number) => operation.encode(request(size), TOKENS.narrow).send(session, t.signal)
    assert.equal((await send(within)).verdict, 'accepted', `${id} | ${place}`)
    assert.match((await send(over)).verdict, /^(refused|too-large)$/, `${id} | ${place}`)
  }
})
