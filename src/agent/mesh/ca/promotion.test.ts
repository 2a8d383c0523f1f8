/** The built-in CA keeps signing valid chains while datacenters change between primary and secondary. */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { inProcessSigner } from '../../../../test/support/signer.ts'
import { chainsTo, makeCaServer, until } from '../../../../test/support/vault-ca.ts'
import { caCommand } from '../../../core/leader/ca.ts'

type Server = ReturnType<typeof makeCaServer>

const HOUR_MS = 3_600_000
const YEAR_MS = 365 * 24 * HOUR_MS
/** The leader's timers stand still, so a rate limit would never let a second request pass. */
const UNLIMITED = { CSRMaxPerSecond: 0 }
const NO_ROOT_KEY = /lacks the key of the active root.*ForceWithoutCrossSigning/

const signsUnder = async (server: Server, root: string) => assert.ok(chainsTo(await server.leaf(), root))
const follows = (server: Server, primary: Server) =>
  until('a leaf under the root of the primary', async () =>
    chainsTo(await server.leaf(), primary.activeRoot().RootCert),
  )
const keyRows = (server: Server) => server.store.read((txn) => [...txn.prefix('ca-provider-state', '')])

async function federation() {
  const dc1 = makeCaServer()
  await dc1.start()
  const dc2 = makeCaServer(dc1)
  await dc2.start()
  await follows(dc2, dc1)
  return { dc1, dc2, first: dc1.activeRoot() }
}

async function promoted() {
  const all = await federation()
  await all.dc2.follow(undefined)
  return all
}

suite('the CA of a promoted secondary datacenter', { timeout: 60_000 }, () => {
  test('keeps its root and signs leaves, but no CA certificates, until a rotation is forced', async () => {
    const { dc2, first } = await promoted()
    assert.ok(dc2.logged.some((line) => NO_ROOT_KEY.test(line)))
    await assert.rejects(dc2.signIntermediate(), NO_ROOT_KEY)
    await assert.rejects(dc2.configure({ ...UNLIMITED, PrivateKeyBits: 384 }, 'consul'), NO_ROOT_KEY)
    await dc2.reelect()
    assert.equal(dc2.activeRoot().ID, first.ID)
    await signsUnder(dc2, first.RootCert)
  })

  for (const changes of [{}, { LeafCertTTL: '48h' }, { PrivateKeyBits: 384 }]) {
    test(`gets a lasting root from a forced rotation with the changes ${JSON.stringify(changes)}`, async () => {
      const { dc1, dc2, first } = await promoted()
      await dc2.force(changes)
      const { ID, RootCert } = dc2.activeRoot()
      assert.deepEqual(new Set(dc2.state().roots.map((root) => root.ID)), new Set([first.ID, ID]))
      assert.notEqual(ID, first.ID)
      assert.equal(dc2.trustDomain(), dc1.trustDomain())
      await signsUnder(dc2, RootCert)
      await dc2.start()
      await dc2.force()
      assert.equal(dc2.activeRoot().ID, ID)
      await signsUnder(dc2, RootCert)

      await dc2.configure({ ...UNLIMITED, PrivateKeyBits: 521 }, 'consul')
      await signsUnder(dc2, RootCert)
    })
  }

  test('does not acknowledge a forced rotation that it has not begun when it loses leadership', async () => {
    const { dc2, first } = await promoted()
    const waiting = dc2.force()
    dc2.stop()
    await assert.rejects(waiting, { code: 'not-leader' })
    assert.equal(dc2.activeRoot().ID, first.ID)
  })

  test('replaces a root whose key an earlier release has deleted', async () => {
    const { dc2 } = await promoted()
    await dc2.force()
    const lost = dc2.activeRoot()
    const ProviderState = keyRows(dc2).find(({ RootCert }) => RootCert === lost.RootCert)!
    dc2.apply(caCommand({ Op: 'delete-provider-state', ProviderState }))
    await dc2.start()
    assert.notEqual(dc2.activeRoot().ID, lost.ID)
    assert.deepEqual(dc2.activeRoot().IntermediateCerts, [])
    await signsUnder(dc2, dc2.activeRoot().RootCert)
  })

  test('creates a root by itself just before its intermediate expires', async () => {
    const { dc2, first } = await promoted()
    dc2.clock.aheadMs = YEAR_MS - 3 * HOUR_MS
    await dc2.reelect()
    assert.equal(dc2.activeRoot().ID, first.ID)
    dc2.clock.aheadMs += 2 * HOUR_MS
    await dc2.tick()
    await until('a new root', async () => dc2.activeRoot().ID !== first.ID)
    await signsUnder(dc2, dc2.activeRoot().RootCert)
  })

  for (const when of ['before', 'after']) {
    test(`keeps the root for good if it is given the key ${when} its promotion`, async () => {
      const { dc1, dc2, first } = await federation()
      const [{ PrivateKey, RootCert } = assert.fail()] = keyRows(dc1)
      const giveKey = () => dc2.configure({ ...UNLIMITED, PrivateKey, RootCert }, 'consul')
      if (when === 'before') await giveKey()
      await dc2.follow(undefined)
      if (when === 'after') await giveKey()
      dc2.clock.aheadMs = 2 * YEAR_MS
      assert.equal(dc2.activeRoot().ID, first.ID)
      assert.equal((await inProcessSigner.run('factsOf', await dc2.leaf())).signerId, first.SigningKeyID)
      assert.ok(chainsTo(await dc2.signIntermediate(), RootCert))
    })
  }
})

test('a secondary logs that its primary has lost the root of its leaves', { timeout: 60_000 }, async () => {
  const { dc1, dc2 } = await promoted()
  const [dc3, restored] = [makeCaServer(dc1), makeCaServer(dc1)]
  for (const server of [dc3, restored]) {
    await server.start()
    await follows(server, dc1)
  }
  const reportsLoss = () => dc3.logged.some((line) => /does not trust the root/.test(line))
  await dc2.force()
  await dc3.follow(dc2)
  await follows(dc3, dc2)
  assert.ok(!reportsLoss())
  // Like dc2 after the restore of a snapshot from before its rotation.
  await restored.follow(undefined)
  await dc3.follow(restored)
  await until('the error', async () => reportsLoss())
  await signsUnder(dc3, dc2.activeRoot().RootCert)
})

suite('the CA of the former primary datacenter', { timeout: 60_000 }, () => {
  test('signs with its root until the new primary has one, and then follows that', async () => {
    const { dc1, dc2, first } = await promoted()
    await dc1.follow(dc2)
    await until('the refusal', async () => dc1.logged.some((line) => NO_ROOT_KEY.test(line)))
    await signsUnder(dc1, first.RootCert)
    await dc2.force()
    await dc1.reelect()
    await follows(dc1, dc2)
  })

  test('can become the primary again', async () => {
    const { dc1, dc2 } = await promoted()
    await dc2.force()
    await dc1.follow(dc2)
    await follows(dc1, dc2)
    await dc1.follow(undefined)
    await signsUnder(dc1, dc2.activeRoot().RootCert)
    await dc1.force()
    assert.notEqual(dc1.activeRoot().ID, dc2.activeRoot().ID)
    await signsUnder(dc1, dc1.activeRoot().RootCert)
    await dc2.follow(dc1)
    await follows(dc2, dc1)
  })
})
