/** The CA of a secondary datacenter issues valid chains through renewals, rotations and outages of the primary. */
import assert from 'node:assert/strict'
import { X509Certificate } from 'node:crypto'
import { suite, test } from 'node:test'
import { setImmediate as turn } from 'node:timers/promises'
import { chainsTo, makeCaServer, until } from '../../../../test/support/vault-ca.ts'

const DAY_MS = 86_400_000
/** The leader's timers stand still, so a rate limit would never let a second request pass. */
const UNLIMITED = { CSRMaxPerSecond: 0 }

async function federation() {
  const primary = makeCaServer()
  await primary.start()
  const secondary = makeCaServer(primary)
  await secondary.start()
  const adopted = () => until('the root is adopted', async () => secondary.activeRoot().ID === primary.activeRoot().ID)
  await adopted()
  const advance = (days: number) => {
    for (const { clock } of [primary, secondary]) clock.aheadMs += days * DAY_MS
  }
  async function renew(): Promise<void> {
    const { SigningKeyID } = secondary.activeRoot()
    await secondary.tick()
    await until('the intermediate is renewed', async () => secondary.activeRoot().SigningKeyID !== SigningKeyID)
  }
  const signs = async (root = primary.activeRoot().RootCert) => assert.ok(chainsTo(await secondary.leaf(), root))
  const rotate = () => primary.configure({ ...UNLIMITED, PrivateKeyBits: 384 }, 'consul')
  return { primary, secondary, adopted, advance, renew, signs, rotate }
}

suite('the CA of a secondary datacenter', { timeout: 60_000 }, () => {
  test('names the issuer of its leaf certificates, without which Java rejects them', async () => {
    const { secondary } = await federation()
    assert.match(new X509Certificate(await secondary.leaf()).issuer ?? '', /^CN=sec-\w{8}\.consul\.ca\.\w{8}\.consul$/)
  })

  test('does not sign with an expired intermediate, and replaces it', async () => {
    const { secondary, advance, renew, signs } = await federation()
    advance(366)
    await assert.rejects(secondary.leaf(), { message: 'intermediate expired' })
    await renew()
    await signs()
    assert.equal(secondary.activeRoot().IntermediateCerts!.length, 1)
  })

  test('signs, as the primary does, after the cross-signed root has expired', async () => {
    const { primary, adopted, advance, rotate, signs } = await federation()
    await rotate()
    await adopted()
    advance(8)
    await primary.leaf()
    await signs()
  })

  test('gives a leaf its intermediate although that was not committed yet', async () => {
    const { primary, secondary, advance, renew } = await federation()
    let leaf: Promise<string> | undefined
    let isSigned = false
    secondary.hooks.beforeCommit = async (command) => {
      if (command.type === 'ConnectCALeaf') isSigned = true
      if (command.type !== 'ConnectCA' || command.body.Op !== 'set-roots-config') return
      leaf = secondary.leaf()
      while (!isSigned) await turn()
      await turn()
    }
    advance(200)
    await renew()
    assert.ok(chainsTo(await leaf!, primary.activeRoot().RootCert))
  })

  test('signs under the previous root until the primary signs an intermediate of the new one', async () => {
    const { primary, secondary, adopted, rotate, signs } = await federation()
    const previous = primary.activeRoot().RootCert
    secondary.wan.signs = false
    await rotate()
    await adopted()
    await signs(previous)
  })

  test('signs after an election while the primary is unreachable, but takes no configuration', async () => {
    const { secondary, signs } = await federation()
    secondary.wan.down = true
    await secondary.reelect()
    await signs()
    await assert.rejects(secondary.configure({ PrivateKeyBits: 384 }, 'consul'), /has not finished initializing/)
  })

  test('starts once the primary is reachable', async () => {
    const primary = makeCaServer()
    await primary.start()
    const secondary = makeCaServer(primary)
    secondary.wan.down = true
    await secondary.start()
    // The renewal has a timer on each clock, and the third is the retry's.
    await until('the request has failed', async () => secondary.timers.size === 3)
    secondary.wan.down = false
    const [retry] = [...secondary.timers].sort((a, b) => a.at - b.at)
    retry!.run()
    await until('it signs', async () => chainsTo(await secondary.leaf(), primary.activeRoot().RootCert))
  })

  test("takes a configuration with another datacenter's index, and gets an intermediate for a new key", async () => {
    const { secondary, signs } = await federation()
    const { ID, SigningKeyID } = secondary.activeRoot()
    await secondary.configure({ ...UNLIMITED, LeafCertTTL: '48h' }, 'consul', 999)
    assert.equal(secondary.state().config!.Config!.LeafCertTTL, '48h')
    assert.equal(secondary.activeRoot().SigningKeyID, SigningKeyID)
    await secondary.configure({ ...UNLIMITED, PrivateKeyBits: 384 }, 'consul')
    assert.equal(secondary.activeRoot().ID, ID)
    assert.notEqual(secondary.activeRoot().SigningKeyID, SigningKeyID)
    await signs()
  })

  test('takes a configuration in place of one whose provider cannot start', async () => {
    const primary = makeCaServer()
    await primary.start()
    const secondary = makeCaServer(primary)
    await secondary.start({ local: {} })
    await until('the provider fails', async () => secondary.logged.some((line) => line.includes('Vault token')))
    await secondary.configure(UNLIMITED, 'consul')
    assert.equal(secondary.trustDomain(), primary.trustDomain())
    assert.ok(chainsTo(await secondary.leaf(), primary.activeRoot().RootCert))
  })
})
