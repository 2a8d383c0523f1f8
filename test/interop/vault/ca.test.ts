/** Tests the Vault CA provider: its certificates chain to its root and, by cross-signing, to the previous root. */
import assert from 'node:assert/strict'
import { X509Certificate } from 'node:crypto'
import { after, before, suite, test } from 'node:test'
import { builtInProvider } from '../../../src/agent/mesh/ca/built-in.ts'
import { vaultProvider } from '../../../src/agent/mesh/ca/vault.ts'
import { makeLog } from '../../../src/base/logging/log.ts'
import { seededRandom } from '../../../src/base/random.ts'
import { sendRequest } from '../../../src/host/http-client/outbound-request.ts'
import type { CaConfiguration } from '../../../src/model/mesh/connect-ca.ts'
import { awsEnvironment } from '../../support/aws.ts'
import { inProcessSigner } from '../../support/signer.ts'
import { NO_VAULT, startVault, type VaultServer } from '../../support/vault.ts'
import { Pkcs10CertificateRequest } from '../../support/x509-library.ts'

const CLUSTER = '11111111-2222-3333-4444-555555555555'
const ID = { type: 'url', value: `spiffe://${CLUSTER}.consul/ns/default/dc/dc1/svc/web` } as const

suite('the Vault CA', { timeout: 120_000, skip: NO_VAULT }, () => {
  let vault: VaultServer
  before(async () => {
    vault = await startVault()
  })
  after(() => vault?.stop())

  function open(overrides: Record<string, unknown> = {}, isPrimary = true) {
    const paths = { RootPKIPath: 'root', IntermediatePKIPath: 'inter' }
    const Config = { Address: vault.address, Token: vault.token, ...paths, ...overrides }
    const configuration: CaConfiguration = {
      ClusterID: CLUSTER,
      Provider: 'vault',
      Config,
      State: null,
      ForceWithoutCrossSigning: false,
      CreateIndex: 0,
      ModifyIndex: 0,
    }
    const host = { now: () => 0, date: Date.now, random: seededRandom(1), wake: () => () => {}, fetch: sendRequest }
    const log = makeLog(
      'vault',
      () => {},
      () => 'error',
    )
    // This host's timers never fire. failures.test.ts tests the retries.
    const env = { ...awsEnvironment(), VAULT_MAX_RETRIES: '0' }
    const access = { env, filePolicy: { allowedDirs: [] }, logins: {} }
    return vaultProvider({ ...access, host, signer: inProcessSigner, isPrimary, log }, configuration)
  }

  const newCsr = async () =>
    (await inProcessSigner.run('request', { names: [ID], authority: false, keyType: 'ec', keyBits: 256 })).request
  const issued = (one: string, by: string) => new X509Certificate(one).checkIssued(new X509Certificate(by))

  test('signs leaf certificates with an intermediate, and keeps both CAs when reopened', async () => {
    const provider = await open()
    const root = await provider.root()
    const signing = await provider.generateIntermediate!()
    const leaf = await provider.signLeaf(await newCsr(), [ID])
    assert.equal(new X509Certificate(leaf.certificate).subjectAltName, `URI:${ID.value}`)
    assert.ok(issued(leaf.certificate, signing) && issued(signing, root.certificate))
    const reopened = await open()
    assert.equal((await reopened.root()).id, root.id)
    assert.equal(await reopened.signingCert(), signing)
  })

  test('signs only the names that were authorized', async () => {
    const provider = await open({ RootPKIPath: 'names-root', IntermediatePKIPath: 'names' })
    await provider.root()
    await provider.generateIntermediate!()
    // Our own CSRs have no subject.
    const csr = async (uri_sans: string) => {
      const request = { common_name: 'other.example', exclude_cn_from_sans: true, uri_sans, key_type: 'ec' }
      return (await vault.api('POST', 'names/intermediate/generate/internal', request)).data.csr!
    }
    const leaf = await provider.signLeaf(await csr(ID.value), [ID])
    assert.equal(new X509Certificate(leaf.certificate).subjectAltName, `URI:${ID.value}`)
    await assert.rejects(provider.signLeaf(await csr(ID.value.replace('web', 'w%65b')), [ID]), /cannot correct/)
    const agent = (host: string) => `spiffe://${host}/agent/client/dc/dc1/id/n`
    await provider.signLeaf(await csr(agent('unknown')), [{ type: 'url', value: agent(`${CLUSTER}.consul`) }])
  })

  test('signs intermediates for other datacenters and cross-signs a new root', async () => {
    const provider = await open()
    const root = await provider.root()
    const other = await open({ IntermediatePKIPath: 'other' }, false)
    const signing = await other.renew(root.certificate, (request) => provider.signIntermediate(request))
    assert.ok(issued(signing, root.certificate))
    assert.ok(issued((await other.signLeaf(await newCsr(), [ID])).certificate, signing))
    const next = await open({ RootPKIPath: 'next' })
    const crossSigned = await provider.crossSign!((await next.root()).certificate, root.certificate)
    assert.ok(issued(crossSigned, root.certificate))
    await other.cleanup()
    assert.equal(await (await open({ IntermediatePKIPath: 'other' }, false)).signingCert(), '')
  })

  test('signs the intermediate of a secondary datacenter that uses the built-in CA', async () => {
    const provider = await open({ RootPKIPath: 'shared-root', IntermediatePKIPath: 'shared' })
    const root = await provider.root()
    const state = { store: { read: () => undefined }, rows: { write() {} } }
    const deps = { host: { date: Date.now }, signer: inProcessSigner, ...state }
    const secondary = builtInProvider(deps as never, { ClusterID: CLUSTER, Config: {} } as CaConfiguration)
    const certificate = await secondary.renew(root.certificate, (csr) => {
      // Some versions of Vault refuse a CSR with basic constraints.
      assert.equal(new Pkcs10CertificateRequest(csr).getExtension('2.5.29.19'), null)
      return provider.signIntermediate(csr)
    })
    assert.ok(new X509Certificate(certificate).ca && issued(certificate, root.certificate))
  })

  test('needs no path to a root in a secondary datacenter', async () => {
    const provider = await open({ RootPKIPath: '', IntermediatePKIPath: 'rootless' }, false)
    assert.equal(await provider.signingCert(), '')
    await provider.cleanup()
  })

  test('reports configuration and connection errors', async () => {
    await assert.rejects(
      open({ Token: 'x' }),
      /Vault rejected GET auth\/token\/lookup-self: 403 Forbidden: .*permission denied/s,
    )
    await assert.rejects(open({ Token: '' }), /must provide a Vault token or configure a Vault auth method/)
    await assert.rejects(open({ RootPKIPath: '' }), /must provide a valid path to a root PKI backend/)
    await assert.rejects(open({ Token: '', AuthMethod: { Type: 'gcp' } }), /auth method "gcp" is not implemented yet/)
    await assert.rejects(open({ Address: 'http://127.0.0.1:1' }), /connection refused/)
  })
})
