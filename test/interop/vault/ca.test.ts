/** An authority whose keys lie in Vault: certificates that it signs are believed by its root, and by the one before it. */
import assert from 'node:assert/strict'
import { X509Certificate } from 'node:crypto'
import { after, before, suite, test } from 'node:test'
import { vaultProvider } from '../../../src/agent/authority/vault.ts'
import { makeLog } from '../../../src/base/log.ts'
import { runErrand } from '../../../src/host/http-client/errand.ts'
import type { CaConfiguration } from '../../../src/model/connect-ca.ts'
import { certifierHere } from '../../support/signer.ts'
import { NO_VAULT, startVault, type VaultServer } from '../../support/vault.ts'

const CLUSTER = '11111111-2222-3333-4444-555555555555'
const ID = { type: 'url', value: `spiffe://${CLUSTER}.consul/ns/default/dc/dc1/svc/web` } as const

suite('the authority in Vault', { timeout: 120_000, skip: NO_VAULT }, () => {
  let vault: VaultServer
  before(async () => {
    vault = await startVault()
  })
  after(() => vault?.stop())

  function open(more: Record<string, unknown> = {}, isPrimary = true) {
    const paths = { RootPKIPath: 'root', IntermediatePKIPath: 'inter' }
    const Config = { Address: vault.address, Token: vault.token, ...paths, ...more }
    const configuration: CaConfiguration = {
      ...{ ClusterID: CLUSTER, Provider: 'vault', Config, State: null, ForceWithoutCrossSigning: false },
      ...{ CreateIndex: 0, ModifyIndex: 0 },
    }
    const host = { now: () => 0, wake: () => () => {}, ask: runErrand }
    const log = makeLog(
      'vault',
      () => {},
      () => 'error',
    )
    const access = { env: {}, filePolicy: { allowedDirs: [] }, logins: {} }
    return vaultProvider({ ...access, host, certifier: certifierHere, isPrimary, log }, configuration)
  }

  const asked = async () =>
    (await certifierHere.make('request', { names: [ID], authority: false, keyType: 'ec', keyBits: 256 })).request
  const issued = (one: string, by: string) => new X509Certificate(one).checkIssued(new X509Certificate(by))

  test('signs leaves by a certificate of the root, and both stay', async () => {
    const provider = await open()
    const root = await provider.root()
    const signing = await provider.makeSigning!()
    const leaf = await provider.signLeaf(await asked(), [])
    assert.equal(new X509Certificate(leaf.certificate).subjectAltName, `URI:${ID.value}`)
    assert.ok(issued(leaf.certificate, signing) && issued(signing, root.certificate))
    const again = await open()
    assert.equal((await again.root()).id, root.id)
    assert.equal(await again.signing(), signing)
  })

  test('signs for other datacenters, and for its successor', async () => {
    const provider = await open()
    const root = await provider.root()
    const other = await open({ IntermediatePKIPath: 'other' }, false)
    const signing = await other.renew(root.certificate, (request) => provider.signAuthority(request))
    assert.ok(issued(signing, root.certificate))
    assert.ok(issued((await other.signLeaf(await asked(), [])).certificate, signing))
    const next = await open({ RootPKIPath: 'next' })
    const crossed = await provider.crossSign!((await next.root()).certificate, root.certificate)
    assert.ok(issued(crossed, root.certificate))
    await other.forget()
    assert.equal(await (await open({ IntermediatePKIPath: 'other' }, false)).signing(), '')
  })

  test('says what is wrong', async () => {
    await assert.rejects(
      open({ Token: 'x' }),
      /Vault rejected GET auth\/token\/lookup-self: 403 Forbidden: .*permission denied/s,
    )
    await assert.rejects(open({ Token: '' }), /must provide a Vault token or configure a Vault auth method/)
    await assert.rejects(open({ RootPKIPath: '' }), /must provide a valid path to a root PKI backend/)
    await assert.rejects(open({ Token: '', AuthMethod: { Type: 'aws' } }), /auth method "aws" is not implemented yet/)
    await assert.rejects(open({ Address: 'http://127.0.0.1:1' }), /connection refused/)
  })
})
