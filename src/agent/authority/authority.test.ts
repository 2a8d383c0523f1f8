/** Whoever leads, the mesh has one root certificate, and all servers have the same. */

import assert from 'node:assert/strict'
import { X509Certificate } from 'node:crypto'
import { suite, test } from 'node:test'
import { setImmediate as turn } from 'node:timers/promises'
import { makeCluster } from '../../../test/support/cluster.ts'
import { certifierHere } from '../../../test/support/signer.ts'
import { makeLog } from '../../base/log.ts'
import { NO_METRICS } from '../../base/metrics.ts'
import { seededRandom } from '../../base/random.ts'
import { type Authorizer, allowAll } from '../../core/acl/authorizer.ts'
import { withoutOldRoots } from '../../core/leader/authority.ts'
import { rootsAndConfig } from '../../core/store/mesh/connect-ca.ts'
import type { Command } from '../../model/command.ts'
import type { CaConfiguration, IndexedCaRoots } from '../../model/connect-ca.ts'
import { ConsulError } from '../../model/errors.ts'
import type { Caller } from '../../model/rpc.ts'
import { type AuthorityParts, makeAuthority } from './authority.ts'

const CONNECT = { enabled: true, caProvider: 'consul', caConfig: {}, clusterId: '', vaultCredentialDirs: [] }

function stage(
  given: Partial<AuthorityParts['config']> = {},
  primary?: IndexedCaRoots,
  signs?: (request: string) => Promise<string>,
) {
  const cluster = makeCluster()
  const written: Command[] = []
  const said: string[] = []
  let told = () => {}
  const host = {
    now: () => 0,
    metrics: NO_METRICS,
    date: () => Date.UTC(2026, 0, 1),
    wake: () => () => {},
    random: seededRandom(1),
  }
  const call = async (method: string, args: { MinQueryIndex?: number; CSR: string }) => {
    if (method === 'ConnectCA.SignIntermediate') return signs!(args.CSR)
    // The second asks for what comes next: nothing does.
    if (args.MinQueryIndex) await new Promise(() => {})
    return primary
  }
  const duty = () =>
    makeAuthority({
      config: { datacenter: 'dc1', primaryDatacenter: 'dc1', connect: CONNECT, ...given },
      host,
      store: cluster.store,
      caller: { call } as unknown as Pick<Caller, 'call'>,
      tokens: { get: () => '' },
      certifier: certifierHere,
      async propose(command) {
        await turn()
        written.push(command)
        return cluster.apply(command)
      },
      log: makeLog(
        'connect',
        ({ message, fields }) => {
          said.push(`${message} ${fields?.error ?? ''}`.trim())
          told()
        },
        () => 'info',
      ),
    })
  return {
    ...{ cluster, written, said, duty },
    roots: () => cluster.call('ConnectCA.Roots', { Datacenter: 'dc1' }),
    /** What is logged next. */
    async next(): Promise<string> {
      if (said.length === 0) await new Promise<void>((done) => (told = done))
      return said.shift()!
    },
  }
}

suite('the root certificate', { timeout: 60_000 }, () => {
  test('is made by the first leader, and kept by all others', async () => {
    const { cluster, duty, roots, next, written } = stage()
    assert.throws(roots, new ConsulError('refused', 'CA has not finished initializing'))
    const first = duty()
    first.start()
    assert.match(await next(), /^initialized primary datacenter CA/)
    const { Roots, ActiveRootID, TrustDomain } = roots()
    assert.deepEqual([Roots?.length, Roots?.[0]?.ID, Roots?.[0]?.Active], [1, ActiveRootID, true])
    assert.equal(TrustDomain, `${Roots![0]!.ExternalTrustDomain}.consul`)
    first.stop()
    const before = written.length
    duty().start()
    for (let i = 0; i < 10; i++) await turn()
    assert.equal(written.length, before)

    const follower = makeCluster()
    for (const command of written) follower.apply(command)
    const state = ({ store }: typeof cluster) =>
      store.read((txn) => [...txn.prefix('ca-roots', ''), ...txn.prefix('ca-provider-state', '')])
    assert.deepEqual(state(follower), state(cluster))
  })

  test('is found again by a leader whose predecessor had only its key written', async () => {
    const { duty, next, written } = stage()
    duty().start()
    await next()
    const begun = stage()
    for (const command of written.slice(0, -1)) begun.cluster.apply(command)
    begun.duty().start()
    await begun.next()
    assert.deepEqual(begun.written.map(opOf), ['set-roots-config'])
    assert.deepEqual(rootOf(begun.written[0]!), rootOf(written.at(-1)!))
  })

  test('is none of ours where another provider keeps it, or the mesh is off', async () => {
    const vault = stage({ connect: { ...CONNECT, caProvider: 'aws-pca' } })
    vault.duty().start()
    assert.match(await vault.next(), /CA provider "aws-pca" is not built$/)
    const off = stage({ connect: { ...CONNECT, enabled: false } })
    off.duty().start()
    for (let i = 0; i < 10; i++) await turn()
    assert.deepEqual([vault.written, off.written], [[], []])
  })

  test('of another datacenter is that of the primary one, which signs what signs there', async () => {
    const primary = stage()
    const authority = primary.duty()
    authority.start()
    await primary.next()
    const told = { ...primary.roots(), LastContact: 0, KnownLeader: true }
    const other = stage({ datacenter: 'dc2' }, told, authority.signAuthority)
    const its = other.duty()
    its.start()
    assert.match(await other.next(), /^received new intermediate certificate/)
    const { ActiveRootID, TrustDomain, Roots } = other.roots()
    assert.deepEqual([ActiveRootID, TrustDomain], [told.ActiveRootID, told.TrustDomain])
    const [signing] = Roots![0]!.IntermediateCerts!
    const { CertPEM } = await its.sign(await requestFor(`spiffe://${TrustDomain}/ns/default/dc/dc2/svc/web`), allowAll)
    const [leaf, between] = CertPEM.match(/-----BEGIN[^-]+-----[^-]+-----END[^-]+-----/g)!.map(
      (each) => new X509Certificate(each),
    )
    assert.equal(between!.toString(), new X509Certificate(signing!).toString())
    assert.ok(leaf!.checkIssued(between!) && between!.checkIssued(new X509Certificate(told.Roots![0]!.RootCert)))
  })

  test('of another datacenter is known there even while the primary does not sign', async () => {
    const primary = stage()
    primary.duty().start()
    await primary.next()
    const told = { ...primary.roots(), LastContact: 0, KnownLeader: true }
    const other = stage({ datacenter: 'dc2' }, told, () => Promise.reject(new Error('no')))
    other.duty().start()
    assert.match(await other.next(), /^Primary datacenter refused .* no$/)
    assert.equal(other.roots().ActiveRootID, told.ActiveRootID)
  })
})

suite('the authority', { timeout: 60_000 }, () => {
  async function ready() {
    const staged = stage()
    const authority = staged.duty()
    authority.start()
    await staged.next()
    const { TrustDomain } = staged.roots()
    const web = `spiffe://${TrustDomain}/ns/default/dc/dc1/svc/web`
    return { ...staged, authority, web, domain: TrustDomain }
  }

  test('signs for a service', async () => {
    const { authority, web, roots } = await ready()
    const issued = await authority.sign(await requestFor(web), allowAll)
    assert.deepEqual([issued.Service, issued.ServiceURI, issued.SerialNumber], ['web', web, '02'])
    assert.ok(new X509Certificate(issued.CertPEM).checkIssued(new X509Certificate(roots().Roots![0]!.RootCert)))
  })

  test('gives agents the trust domain that they do not know yet', async () => {
    const { authority, domain } = await ready()
    const request = await requestFor('spiffe://dummy.trustdomain/agent/client/dc/dc1/id/n1')
    assert.equal((await authority.sign(request, allowAll)).AgentURI, `spiffe://${domain}/agent/client/dc/dc1/id/n1`)
  })

  test('refuses names that nobody gets, or not with this token', async () => {
    const { authority, web } = await ready()
    const refused = async (name: string, message: string | RegExp, can: Authorizer = allowAll) =>
      assert.rejects(authority.sign(await requestFor(name), can), { message })
    await refused(web.replace('dc1', 'dc2'), 'SPIFFE ID in CSR from a different datacenter: dc2, we are dc1')
    await refused(web.replace('.consul', '.other'), /from a different trust domain/)
    await refused('spiffe://a.consul', /must be a service, mesh-gateway, or agent ID/)
    await refused(web, 'Permission denied', { all: false, allowed: () => false })
  })

  test('takes a new root, which whoever knows the former one believes', async () => {
    const { authority, web, roots, cluster } = await ready()
    const [before] = roots().Roots!
    const configuration = { ...CONFIGURATION, Config: { PrivateKeyType: 'rsa', PrivateKeyBits: 2048 } }
    await authority.configure(configuration)
    const { Roots, ActiveRootID } = roots()
    const active = Roots!.find(({ ID }) => ID === ActiveRootID)!
    assert.deepEqual([Roots!.length, active.PrivateKeyType], [2, 'rsa'])
    const crossed = new X509Certificate(active.IntermediateCerts![0]!)
    assert.ok(crossed.checkIssued(new X509Certificate(before!.RootCert)))
    const { CertPEM } = await authority.sign(await requestFor(web), allowAll)
    assert.ok(CertPEM.endsWith(active.IntermediateCerts![0]!))
    await authority.configure(configuration)
    assert.equal(roots().ActiveRootID, ActiveRootID)

    const afterDays = (days: number) => cluster.store.read((txn) => withoutOldRoots(txn, Date.UTC(2026, 0, 1 + days)))
    assert.equal(afterDays(5), undefined, 'leaves of the former one live for three days')
    cluster.apply(afterDays(7)!)
    assert.deepEqual(
      roots().Roots!.map(({ ID }) => ID),
      [ActiveRootID],
    )
  })

  test('signs requests that arrive while the root is being replaced', async () => {
    const { authority, web, cluster } = await ready()
    const request = await requestFor(web)
    // This host's clock stands still, so a rate limit would never let a second request pass.
    const unlimited = { CSRMaxPerSecond: 0 }
    await authority.configure({ ...CONFIGURATION, Config: unlimited })
    const signing: Promise<unknown>[] = []
    const { apply } = cluster
    cluster.apply = (command) => {
      if (/set-roots|provider-state/.test(opOf(command))) signing.push(authority.sign(request, allowAll))
      return apply(command)
    }
    await authority.configure({ ...CONFIGURATION, Config: { ...unlimited, PrivateKeyType: 'ec', PrivateKeyBits: 384 } })
    assert.equal((await Promise.all(signing)).length, 3)
  })

  test('keeps with a configuration what the tests of clients have it keep', async () => {
    const { authority, cluster } = await ready()
    const state = async (Config: Record<string, unknown>) => {
      await authority.configure({ ...CONFIGURATION, State: {}, Config })
      return cluster.store.read((txn) => rootsAndConfig(txn).config!.State)
    }
    assert.equal(await state({ LeafCertTTL: '80h' }), null)
    assert.deepEqual(await state({ test_state: { foo: 'bar', other: 1 } }), { foo: 'bar' })
    assert.deepEqual(await state({ LeafCertTTL: '81h' }), { foo: 'bar' })
  })

  test('stays as it is when a configuration makes no sense', async () => {
    const { authority, roots } = await ready()
    const before = roots()
    const refused = (given: Partial<CaConfiguration>, message: RegExp) =>
      assert.rejects(authority.configure({ ...CONFIGURATION, ...given }), { message })
    await refused({ Provider: 'nope' }, /^could not initialize provider: unknown CA provider "nope"$/)
    await refused({ Config: { LeafCertTTL: '30m' } }, /^error configuring provider: leaf cert TTL must be greater/)
    await refused({ Config: { LeafCertTTL: ['72h'] } }, /'LeafCertTTL' is no duration: \["72h"\]$/)
    await refused({ Config: { SkipValidate: 'perhaps' } }, /cannot parse 'SkipValidate' as true or false$/)
    await refused({ Config: { PrivateKey: 'x' } }, /^failed to parse the private key as PEM$/)
    await refused({ State: { a: 'b' } }, /^CA Provider State is read-only$/)
    await refused({ Config: { LeafCertTTL: '80h' }, ModifyIndex: 999 }, /^ModifyIndex did not match existing$/)
    assert.deepEqual(roots(), before)
  })
})

const CONFIGURATION: CaConfiguration = {
  ...{ ClusterID: '', Provider: 'consul', Config: {}, State: null, ForceWithoutCrossSigning: false },
  ...{ CreateIndex: 0, ModifyIndex: 0 },
}

async function requestFor(value: string): Promise<string> {
  const wish = { names: [{ type: 'url', value } as const], authority: false, keyType: 'ec', keyBits: 256 }
  return (await certifierHere.make('request', wish)).request
}

const opOf = (command: Command) => (command.type === 'ConnectCA' ? command.body.Op : command.type)
const rootOf = (command: Command) => (command.type === 'ConnectCA' ? command.body.Roots : undefined)
