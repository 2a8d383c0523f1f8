/** The CA manager: all servers share one root certificate, whichever of them leads. */

import assert from 'node:assert/strict'
import { X509Certificate } from 'node:crypto'
import { suite, test } from 'node:test'
import { setImmediate as turn } from 'node:timers/promises'
import { makeCluster } from '../../../../test/support/cluster.ts'
import { inProcessSigner } from '../../../../test/support/signer.ts'
import { makeLog } from '../../../base/logging/log.ts'
import { NO_METRICS } from '../../../base/metrics/metrics.ts'
import { seededRandom } from '../../../base/random.ts'
import { type Authorizer, allowAll } from '../../../core/acl/authorizer.ts'
import { pruneRootsCommand } from '../../../core/leader/ca.ts'
import { rootsAndConfig } from '../../../core/store/mesh/connect-ca.ts'
import { manualClock } from '../../../host/clock.testing.ts'
import type { Command } from '../../../model/command.ts'
import { ConsulError } from '../../../model/errors.ts'
import type { CaConfiguration, IndexedCaRoots } from '../../../model/mesh/connect-ca.ts'
import type { Caller } from '../../../model/rpc.ts'
import { CaManager, type CaManagerDeps } from './manager.ts'

const CONNECT = { enabled: true, caProvider: 'consul', caConfig: {}, clusterId: '', vaultCredentialDirs: [] }

function setup(
  overrides: Partial<CaManagerDeps['config']> = {},
  primary?: IndexedCaRoots,
  signAtPrimary?: (request: string) => Promise<string>,
) {
  const cluster = makeCluster()
  const written: Command[] = []
  const logged: string[] = []
  let onLog = () => {}
  const { clocks, step } = manualClock()
  const date = () => Date.UTC(2026, 0, 1) + clocks.date()
  const host = { ...clocks, date, metrics: NO_METRICS, random: seededRandom(1) }
  const call = async (method: string, args: { MinQueryIndex?: number; CSR: string }) => {
    if (method === 'ConnectCA.SignIntermediate') return signAtPrimary!(args.CSR)
    // The second query blocks forever: the roots never change.
    if (args.MinQueryIndex) await new Promise(() => {})
    return primary
  }
  const newManager = () =>
    new CaManager({
      config: { datacenter: 'dc1', primaryDatacenter: 'dc1', connect: CONNECT, ...overrides },
      host,
      store: cluster.store,
      caller: { call } as unknown as Pick<Caller, 'call'>,
      tokens: { get: () => '' },
      signer: inProcessSigner,
      async propose(command) {
        await turn()
        written.push(command)
        return cluster.apply(command)
      },
      log: makeLog(
        'connect',
        ({ message, fields }) => {
          logged.push(`${message} ${fields?.error ?? ''}`.trim())
          onLog()
        },
        () => 'info',
      ),
    })
  return {
    cluster,
    written,
    logged,
    newManager,
    step,
    roots: () => cluster.call('ConnectCA.Roots', { Datacenter: 'dc1' }),
    /** Resolves with the next log line. */
    async next(): Promise<string> {
      if (logged.length === 0) await new Promise<void>((done) => (onLog = done))
      return logged.shift()!
    },
  }
}

suite('the root certificate', { timeout: 60_000 }, () => {
  test('is created by the first leader and reused by later ones', async () => {
    const { cluster, newManager, roots, next, written } = setup()
    assert.throws(roots, new ConsulError('refused', 'CA has not finished initializing'))
    const first = newManager()
    first.start()
    assert.match(await next(), /^initialized primary datacenter CA/)
    const { Roots, ActiveRootID, TrustDomain } = roots()
    assert.deepEqual([Roots?.length, Roots?.[0]?.ID, Roots?.[0]?.Active], [1, ActiveRootID, true])
    assert.equal(TrustDomain, `${Roots![0]!.ExternalTrustDomain}.consul`)
    first.stop()
    const before = written.length
    newManager().start()
    for (let i = 0; i < 10; i++) await turn()
    assert.equal(written.length, before)

    const follower = makeCluster()
    for (const command of written) follower.apply(command)
    const state = ({ store }: typeof cluster) =>
      store.read((txn) => [...txn.prefix('ca-roots', ''), ...txn.prefix('ca-provider-state', '')])
    assert.deepEqual(state(follower), state(cluster))
  })

  test('is recovered by a new leader if its predecessor stored only the provider state', async () => {
    const { newManager, next, written } = setup()
    newManager().start()
    await next()
    const partial = setup()
    for (const command of written.slice(0, -1)) partial.cluster.apply(command)
    partial.newManager().start()
    await partial.next()
    assert.deepEqual(partial.written.map(opOf), ['set-roots-config'])
    assert.deepEqual(rootOf(partial.written[0]!), rootOf(written.at(-1)!))
  })

  test('is not created for an unknown provider, or with Connect disabled', async () => {
    const vault = setup({ connect: { ...CONNECT, caProvider: 'other' } })
    vault.newManager().start()
    assert.match(await vault.next(), /unknown CA provider "other"$/)
    const off = setup({ connect: { ...CONNECT, enabled: false } })
    off.newManager().start()
    for (let i = 0; i < 10; i++) await turn()
    assert.deepEqual([vault.written, off.written], [[], []])
  })

  test("of a secondary datacenter is the primary's, which signs its intermediate", async () => {
    const primary = setup()
    const ca = primary.newManager()
    ca.start()
    await primary.next()
    const primaryRoots = { ...primary.roots(), LastContact: 0, KnownLeader: true }
    const other = setup({ datacenter: 'dc2' }, primaryRoots, (csr) => ca.signIntermediate(csr))
    const secondaryCa = other.newManager()
    secondaryCa.start()
    assert.match(await other.next(), /^received new intermediate certificate/)
    const { ActiveRootID, TrustDomain, Roots } = other.roots()
    assert.deepEqual([ActiveRootID, TrustDomain], [primaryRoots.ActiveRootID, primaryRoots.TrustDomain])
    const [signing] = Roots![0]!.IntermediateCerts!
    const { CertPEM } = await secondaryCa.sign(
      await requestFor(`spiffe://${TrustDomain}/ns/default/dc/dc2/svc/web`),
      allowAll,
    )
    const [leaf, intermediate] = CertPEM.match(/-----BEGIN[^-]+-----[^-]+-----END[^-]+-----/g)!.map(
      (each) => new X509Certificate(each),
    )
    assert.equal(intermediate!.toString(), new X509Certificate(signing!).toString())
    assert.ok(
      leaf!.checkIssued(intermediate!) &&
        intermediate!.checkIssued(new X509Certificate(primaryRoots.Roots![0]!.RootCert)),
    )
  })

  test('is replicated to a secondary datacenter even if the primary does not sign', async () => {
    const primary = setup()
    primary.newManager().start()
    await primary.next()
    const primaryRoots = { ...primary.roots(), LastContact: 0, KnownLeader: true }
    const other = setup({ datacenter: 'dc2' }, primaryRoots, () => Promise.reject(new Error('no')))
    other.newManager().start()
    assert.match(await other.next(), /^Primary datacenter refused .* no$/)
    assert.equal(other.roots().ActiveRootID, primaryRoots.ActiveRootID)
  })
})

suite('the CA manager', { timeout: 60_000 }, () => {
  async function ready() {
    const fixture = setup()
    const ca = fixture.newManager()
    ca.start()
    await fixture.next()
    const { TrustDomain } = fixture.roots()
    const web = `spiffe://${TrustDomain}/ns/default/dc/dc1/svc/web`
    return { ...fixture, authority: ca, web, domain: TrustDomain }
  }

  test('signs a service certificate', async () => {
    const { authority: ca, web, roots } = await ready()
    const issued = await ca.sign(await requestFor(web), allowAll)
    assert.deepEqual([issued.Service, issued.ServiceURI, issued.SerialNumber], ['web', web, '02'])
    assert.ok(new X509Certificate(issued.CertPEM).checkIssued(new X509Certificate(roots().Roots![0]!.RootCert)))
  })

  test('fills in the trust domain for agents that do not know it yet', async () => {
    const { authority: ca, domain } = await ready()
    const request = await requestFor('spiffe://dummy.trustdomain/agent/client/dc/dc1/id/n1')
    assert.equal((await ca.sign(request, allowAll)).AgentURI, `spiffe://${domain}/agent/client/dc/dc1/id/n1`)
  })

  test('rejects invalid SPIFFE IDs and unauthorized tokens', async () => {
    const { authority: ca, web } = await ready()
    const refused = async (name: string, message: string | RegExp, authorizer: Authorizer = allowAll) =>
      assert.rejects(ca.sign(await requestFor(name), authorizer), { message })
    await refused(web.replace('dc1', 'dc2'), 'SPIFFE ID in CSR from a different datacenter: dc2, we are dc1')
    await refused(web.replace('.consul', '.other'), /from a different trust domain/)
    await refused('spiffe://a.consul', /must be a service, mesh-gateway, or agent ID/)
    await refused(web, 'Permission denied', { all: false, allowed: () => false })
  })

  test('rotates to a new root that the old one cross-signs', async () => {
    const { authority: ca, web, roots, cluster } = await ready()
    const [before] = roots().Roots!
    const configuration = { ...CONFIGURATION, Config: { PrivateKeyType: 'rsa', PrivateKeyBits: 2048 } }
    await ca.configure(configuration)
    const { Roots, ActiveRootID } = roots()
    const active = Roots!.find(({ ID }) => ID === ActiveRootID)!
    assert.deepEqual([Roots!.length, active.PrivateKeyType], [2, 'rsa'])
    const crossed = new X509Certificate(active.IntermediateCerts![0]!)
    assert.ok(crossed.checkIssued(new X509Certificate(before!.RootCert)))
    const { CertPEM } = await ca.sign(await requestFor(web), allowAll)
    assert.ok(CertPEM.endsWith(active.IntermediateCerts![0]!))
    await ca.configure(configuration)
    assert.equal(roots().ActiveRootID, ActiveRootID)

    const afterDays = (days: number) => cluster.store.read((txn) => pruneRootsCommand(txn, Date.UTC(2026, 0, 1 + days)))
    assert.equal(afterDays(5), undefined, 'leaf certificates of the old root are valid for three days')
    cluster.apply(afterDays(7)!)
    assert.deepEqual(
      roots().Roots!.map(({ ID }) => ID),
      [ActiveRootID],
    )
  })

  test('catches up on its periodic work at once after the machine was frozen', async () => {
    const { authority: ca, step, logged } = await ready()
    await ca.configure({ ...CONFIGURATION, Config: { PrivateKeyBits: 384 } })
    await step(7 * 86_400_000)
    assert.ok(logged.includes('pruning old unused root CA'))
  })

  test('signs requests that arrive while the root is being replaced', async () => {
    const { authority: ca, web, cluster } = await ready()
    const request = await requestFor(web)
    // This host's clock stands still, so a rate limit would never let a second request pass.
    const unlimited = { CSRMaxPerSecond: 0 }
    await ca.configure({ ...CONFIGURATION, Config: unlimited })
    const signing: Promise<unknown>[] = []
    const { apply } = cluster
    cluster.apply = (command) => {
      if (/set-roots|provider-state/.test(opOf(command))) signing.push(ca.sign(request, allowAll))
      return apply(command)
    }
    await ca.configure({ ...CONFIGURATION, Config: { ...unlimited, PrivateKeyType: 'ec', PrivateKeyBits: 384 } })
    assert.equal((await Promise.all(signing)).length, 3)
  })

  test('a secondary datacenter that has just seen a new root gets an intermediate of that root', async () => {
    const { authority: ca, domain, cluster, roots } = await ready()
    const names = [{ type: 'url', value: `spiffe://${domain}` } as const]
    const { request } = await inProcessSigner.run('request', { names, authority: true, keyType: 'ec', keyBits: 256 })
    const signing: Promise<string>[] = []
    const { apply } = cluster
    cluster.apply = (command) => {
      const applied = apply(command)
      if (/set-roots|delete-provider-state/.test(opOf(command))) signing.push(ca.signIntermediate(request))
      return applied
    }
    await ca.configure({ ...CONFIGURATION, Config: { PrivateKeyType: 'ec', PrivateKeyBits: 384 } })
    const root = new X509Certificate(roots().Roots!.find(({ Active }) => Active)!.RootCert)
    const verified = (await Promise.all(signing)).map((pem) => new X509Certificate(pem).verify(root.publicKey))
    assert.deepEqual(verified, [true, true])
  })

  test('stores the provider state that client test suites set through test_state', async () => {
    const { authority: ca, cluster } = await ready()
    const state = async (Config: Record<string, unknown>) => {
      await ca.configure({ ...CONFIGURATION, State: {}, Config })
      return cluster.store.read((txn) => rootsAndConfig(txn).config!.State)
    }
    assert.equal(await state({ LeafCertTTL: '80h' }), null)
    assert.deepEqual(await state({ test_state: { foo: 'bar', other: 1 } }), { foo: 'bar' })
    assert.deepEqual(await state({ LeafCertTTL: '81h' }), { foo: 'bar' })
  })

  test('rejects an invalid configuration and keeps the roots', async () => {
    const { authority: ca, roots } = await ready()
    const before = roots()
    const refused = (overrides: Partial<CaConfiguration>, message: RegExp) =>
      assert.rejects(ca.configure({ ...CONFIGURATION, ...overrides }), { message })
    await refused({ Provider: 'nope' }, /^could not initialize provider: unknown CA provider "nope"$/)
    await refused({ Config: { LeafCertTTL: '30m' } }, /^error configuring provider: leaf cert TTL must be greater/)
    await refused({ Config: { LeafCertTTL: ['72h'] } }, /'LeafCertTTL' is not a duration: \["72h"\]$/)
    await refused({ Config: { SkipValidate: 'perhaps' } }, /cannot parse 'SkipValidate' as true or false$/)
    await refused({ Config: { PrivateKey: 'x' } }, /^failed to parse the private key as PEM$/)
    await refused({ Config: { Unknown: Array(65_536).fill(1) } }, /Config has more than 65536 values$/)
    await refused({ State: { a: 'b' } }, /^CA Provider State is read-only$/)
    await refused({ Config: { LeafCertTTL: '80h' }, ModifyIndex: 999 }, /^ModifyIndex did not match existing$/)
    assert.deepEqual(roots(), before)
  })
})

const CONFIGURATION: CaConfiguration = {
  ClusterID: '',
  Provider: 'consul',
  Config: {},
  State: null,
  ForceWithoutCrossSigning: false,
  CreateIndex: 0,
  ModifyIndex: 0,
}

async function requestFor(value: string): Promise<string> {
  const options = { names: [{ type: 'url', value } as const], authority: false, keyType: 'ec', keyBits: 256 }
  return (await inProcessSigner.run('request', options)).request
}

const opOf = (command: Command) => (command.type === 'ConnectCA' ? command.body.Op : command.type)
const rootOf = (command: Command) => (command.type === 'ConnectCA' ? command.body.Roots : undefined)
