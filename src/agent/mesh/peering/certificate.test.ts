/** The renewal of the certificate for peers, on a manual clock and with a CA that only records the requests. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { makeCluster } from '../../../../test/support/cluster.ts'
import { makeLog } from '../../../base/logging/log.ts'
import { seededRandom } from '../../../base/random.ts'
import { manualClock } from '../../../host/clock.testing.ts'
import { SERVER_TOKEN } from '../../../model/cluster/system-metadata.ts'
import type { CaConfiguration, CaRoot } from '../../../model/mesh/connect-ca.ts'
import { type CertificateDeps, keepCertificate } from './certificate.ts'

const HOUR_MS = 3_600_000

function setUp(fallbackToken: string | undefined) {
  const cluster = makeCluster()
  const { store } = cluster
  const { clocks, advance: pass, step } = manualClock()
  const ca = { keyId: '', isDown: false, tokens: [] as string[] }
  const warnings: string[] = []
  const host = { ...clocks, random: seededRandom(1) }
  const tasks = { request: () => ({ request: 'csr', privateKey: 'key' }), factsOf: (pem: string) => JSON.parse(pem) }
  async function sign(_: string, { Token }: { Token: string }) {
    ca.tokens.push(Token)
    if (ca.isDown) throw new Error('the CA is down')
    const now = host.date()
    return { CertPEM: JSON.stringify({ signerId: ca.keyId, notBefore: now, notAfter: now + 72 * HOUR_MS }) }
  }

  /** Replaces the state, as a restore does. */
  function restore(ClusterID: string, SigningKeyID: string): void {
    ca.keyId = SigningKeyID
    store.restore(store.applied, (txn) => {
      txn.put('ca-config', { ClusterID } as CaConfiguration)
      txn.put('ca-roots', { ID: SigningKeyID, Active: true, RootCert: '', SigningKeyID } as CaRoot)
    })
  }

  restore('first', 'a')
  const keeper = keepCertificate({
    datacenter: 'dc1',
    host,
    store,
    fallbackToken: () => fallbackToken,
    caller: { call: sign } as CertificateDeps['caller'],
    signer: { run: async (task: keyof typeof tasks, input: string) => tasks[task](input) } as CertificateDeps['signer'],
    log: makeLog(
      'test',
      ({ message }) => warnings.push(message),
      () => 'warn',
    ),
  })
  function storeToken(Value: string): void {
    const Entry = { Key: SERVER_TOKEN, Value, CreateIndex: 0, ModifyIndex: 0 }
    cluster.apply({ type: 'SystemMetadata', body: { Datacenter: 'dc1', Op: 'upsert', Entry } })
  }
  return { keeper, ca, warnings, pass, step, restore, storeToken }
}

test('is renewed once, between 60 and 90 percent of its lifetime', async () => {
  const { keeper, ca, pass } = setUp('')
  const first = await keeper.current()
  assert.equal(first?.serverName, 'server.dc1.peering.first.consul')
  await pass(43 * HOUR_MS)
  assert.equal(await keeper.current(), first)
  await pass(22 * HOUR_MS)
  assert.notEqual((await keeper.current())?.cert, first?.cert)
  assert.equal(ca.tokens.length, 2)
  keeper.stop()
  await pass(100 * HOUR_MS)
  assert.equal(ca.tokens.length, 2)
})

test('is replaced at once if it has expired while the machine was frozen', async () => {
  const { keeper, step } = setUp('')
  const first = await keeper.current()
  await step(168 * HOUR_MS)
  const second = await keeper.current()
  assert.ok(second !== undefined && second.cert !== first?.cert)
})

test('while the CA is down it is used until it expires, and replaced within a minute afterwards', async () => {
  const { keeper, ca, warnings, pass } = setUp('')
  const first = await keeper.current()
  ca.isDown = true
  await pass(71 * HOUR_MS)
  assert.equal(await keeper.current(), first)
  assert.match(warnings[0]!, /failed to get the certificate for peers/)
  await pass(HOUR_MS)
  assert.equal(await keeper.current(), undefined)
  ca.isDown = false
  await pass(60_000)
  assert.notEqual(await keeper.current(), undefined)
})

test('a follower waits for the server management token, and a new token alone replaces nothing', async () => {
  const { keeper, ca, warnings, pass, storeToken } = setUp(undefined)
  await pass(HOUR_MS)
  assert.equal(await keeper.current(), undefined)
  assert.deepEqual(warnings, [])
  storeToken('one')
  await pass(0)
  assert.notEqual(await keeper.current(), undefined)
  storeToken('two')
  await pass(65 * HOUR_MS)
  assert.deepEqual(ca.tokens, ['one', 'two'])
})

test("the restore of another cluster's snapshot replaces it at once", async () => {
  const { keeper, pass, restore } = setUp('')
  await keeper.current()
  restore('second', 'b')
  assert.equal(await keeper.current(), undefined)
  await pass(0)
  assert.equal((await keeper.current())?.serverName, 'server.dc1.peering.second.consul')
})

test('a CA that signs with another key than the state names is asked with backoff', async () => {
  const { keeper, ca, pass, restore } = setUp('')
  await keeper.current()
  restore('first', 'b')
  ca.keyId = 'c'
  await pass(10_000)
  assert.ok(ca.tokens.length > 2 && ca.tokens.length < 10, `${ca.tokens.length} requests`)
  assert.notEqual(await keeper.current(), undefined)
})
