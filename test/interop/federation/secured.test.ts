/**
 * A federation of two datacenters with ACLs, Connect and server TLS, with Consul and Proconsul in either role. The
 * primary's data must replicate unchanged, and tokens, certificates and services of each must work in the other.
 */
import assert from 'node:assert/strict'
import { X509Certificate } from 'node:crypto'
import { join } from 'node:path'
import { after, before, suite, test } from 'node:test'
import { makeTestCa, serverNames, type TestCa, writeAll } from '../../support/certificates.ts'
import { queryDns } from '../../support/dns-client.ts'
import { newKey, sign } from '../../support/identity-providers.ts'
import { type Kind, MANAGEMENT, missing, type Secured, type SecuredAgent, secured } from '../../support/secured.ts'
import { type Entry, entriesOfAllKinds, type Fields } from '../mesh/sample-config-entries.ts'

const PAIRS: [primary: Kind, secondary: Kind][] = [
  ['1.16.4', 'ours'],
  ['ours', '1.16.4'],
  ['ours', 'ours'],
]

const VERIFY = { verify_incoming: true, verify_outgoing: true, verify_server_hostname: true }
/** Fields that are local to each datacenter. */
const LOCAL_FIELDS = /^(CreateIndex|ModifyIndex|Hash|ID)$/

const CA_ROOTS = '/v1/connect/ca/roots'
/** A token that does not exist. */
const UNKNOWN = '22222222-2222-2222-2222-222222222222'
const STATES = '/v1/internal/federation-states'

interface Root {
  ID: string
  RootCert: string
}

for (const [primaryKind, secondaryKind] of PAIRS) {
  const skip = missing(primaryKind, secondaryKind)
  suite(`a federation with a primary of ${primaryKind} and a secondary of ${secondaryKind}`, {
    skip,
    timeout: 200_000,
  }, () => {
    let all: Secured
    let ca: TestCa
    let primary: SecuredAgent
    let secondary: SecuredAgent

    async function start(
      kind: Kind,
      datacenter: string,
      wan: SecuredAgent[],
      overrides: Fields = {},
    ): Promise<SecuredAgent> {
      const { cert, key } = await ca.issue(serverNames(datacenter))
      const files = writeAll(join(all.folder, 'papers', datacenter), { ca: ca.cert, cert, key })
      const agent = await all.start({
        kind,
        name: `s-${datacenter}`,
        datacenter,
        wan,
        server: true,
        settings: {
          primary_datacenter: 'first',
          connect: { enabled: true },
          ...VERIFY,
          ca_file: files.ca,
          cert_file: files.cert,
          key_file: files.key,
        },
        acl: {
          enable_token_replication: true,
          token_ttl: '1s',
          policy_ttl: '1s',
          role_ttl: '1s',
          tokens: { agent: MANAGEMENT, default: MANAGEMENT, replication: MANAGEMENT },
        },
        ...overrides,
      })
      await all.until('it has a root certificate', async () => (await agent.request('GET', CA_ROOTS)).status === 200)
      return agent
    }

    before(async () => {
      all = secured()
      ca = await makeTestCa()
      primary = await start(primaryKind, 'first', [])
      secondary = await start(secondaryKind, 'second', [primary])
    })
    after(() => all?.stop())

    /** Strips the fields that are local to each datacenter. */
    function content(value: unknown): unknown {
      if (Array.isArray(value)) return value.map(content)
      if (typeof value !== 'object' || value === null) return value
      const fields = Object.entries(value).filter(([key]) => !LOCAL_FIELDS.test(key) && key !== 'Status')
      return Object.fromEntries(fields.map(([key, each]) => [key, content(each)]))
    }
    const list = (at: SecuredAgent, kind: string) =>
      at.must<(Fields & { ModifyIndex: number })[]>('GET', `/v1/config/${kind}`)

    async function waitForReplication(kinds: readonly string[]): Promise<void> {
      for (const kind of kinds) {
        const there = async () => JSON.stringify(content(await list(primary, kind)))
        await all.until(`${kind}: ${await there()}`, async () => {
          return JSON.stringify(content(await list(secondary, kind))) === (await there())
        })
      }
    }

    test('entries of every kind are replicated and deleted, and unchanged ones are not rewritten', async () => {
      const entries = entriesOfAllKinds(await ca.issue())
      const kinds = [...new Set(entries.map(({ Kind }) => Kind))]
      for (const entry of entries) await primary.must('PUT', '/v1/config', entry)
      const shared = {
        Kind: 'exported-services',
        Name: 'default',
        Services: [{ Name: 'far', Consumers: [{ Peer: 'p' }] }],
      }
      await primary.must('PUT', '/v1/config', shared)
      await waitForReplication(kinds)
      assert.deepEqual(await list(secondary, 'exported-services'), [])
      await all.until('the secondary has bound the route', async () =>
        JSON.stringify(await list(secondary, 'bound-api-gateway')).includes('"http-route"'),
      )

      const indexes = async () => {
        const rows = (await Promise.all(kinds.map((kind) => list(secondary, kind)))).flat()
        // Each leader's controller writes the status of gateways and routes in its own time.
        return rows
          .filter((row) => !('Status' in row))
          .map(({ Kind, Name, ModifyIndex }) => `${Kind}/${Name} ${ModifyIndex}`)
      }
      const before = await indexes()
      const change = async (Name: string) => {
        await primary.must('PUT', '/v1/config', { Kind: 'service-defaults', Name, Protocol: 'grpc' })
        await waitForReplication(['service-defaults'])
      }
      await change('one')
      await change('two')
      const now = await indexes()
      for (const entry of before) assert.ok(now.includes(entry), `${entry} was written again: ${now}`)

      await primary.must('DELETE', '/v1/config/exported-services/default')
      const remove = ({ Kind, Name = Kind }: Entry) => primary.must('DELETE', `/v1/config/${Kind}/${Name}`)
      for (const entry of entries.toReversed()) await remove(entry)
      await waitForReplication(kinds)
    })

    test('intentions with and without an ID are replicated and deleted', async () => {
      const path = '/v1/connect/intentions'
      const seen = async (at: SecuredAgent) => {
        const rows = await at.must<Fields[]>('GET', path)
        return rows.map((row) => `${row.SourceName} ${row.Action} ${row.DestinationName} ${row.ID ?? ''}`)
      }
      const same = () =>
        all.until('the secondary has the same', async () => {
          return JSON.stringify(await seen(secondary)) === JSON.stringify(await seen(primary))
        })
      const intention = { SourceName: 'a', DestinationName: 'b', Action: 'deny' }
      const { ID } = await primary.must<{ ID: string }>('POST', path, intention)
      await secondary.must('PUT', `${path}/exact?source=a&destination=c`, { Action: 'allow' })
      assert.equal((await seen(primary)).length, 2)
      await same()
      await primary.must('DELETE', `${path}/${ID}`)
      await primary.must('DELETE', `${path}/exact?source=a&destination=c`)
      await same()
      assert.deepEqual(await seen(secondary), [])
    })

    test("each datacenter trusts the other's leaf certificates, also after a root rotation", async () => {
      const rootsOf = (at: SecuredAgent) => at.must<{ ActiveRootID: string; Roots: Root[] }>('GET', CA_ROOTS)
      const sameRoots = async () => {
        const [one, other] = [await rootsOf(primary), await rootsOf(secondary)]
        return one.ActiveRootID === other.ActiveRootID && one.Roots.length === other.Roots.length
      }
      /** Whether the service's leaf certificate chains to the active root. */
      async function isTrusted(of: SecuredAgent, by: SecuredAgent): Promise<boolean> {
        const { CertPEM } = await of.must<{ CertPEM: string }>('GET', '/v1/agent/connect/ca/leaf/web')
        const { Roots, ActiveRootID } = await rootsOf(by)
        const root = new X509Certificate(Roots.find(({ ID }) => ID === ActiveRootID)!.RootCert)
        const sent = CertPEM.match(/-----BEGIN[^-]+-----[^-]+-----END[^-]+-----/g)!.map(
          (pem) => new X509Certificate(pem),
        )
        const [leaf, ...between] = sent
        return (
          leaf!.verify(root.publicKey) ||
          between.some((each) => leaf!.verify(each.publicKey) && each.verify(root.publicKey))
        )
      }
      const bothTrusted = async () => (await isTrusted(primary, secondary)) && (await isTrusted(secondary, primary))
      await all.until('both have one root', sameRoots)
      await all.until('certificates are trusted', bothTrusted)
      const before = (await rootsOf(primary)).ActiveRootID
      const Config = { LeafCertTTL: '72h', PrivateKeyType: 'ec', PrivateKeyBits: 384 }
      await primary.request('PUT', '/v1/connect/ca/configuration', { Provider: 'consul', Config })
      assert.notEqual((await rootsOf(primary)).ActiveRootID, before)
      await all.until('the secondary has the new root, too', sameRoots)
      await all.until('certificates of the new root are trusted', bothTrusted)
    })

    test('a global login in the primary is valid in both, a local login in the secondary only there', async () => {
      const key = newKey()
      const Config = { JWTValidationPubKeys: [key.pem], BoundAudiences: ['us'] }
      const knows = async (at: SecuredAgent, token: string) => {
        return (await at.request('GET', '/v1/acl/token/self', undefined, token)).status === 200
      }
      for (const [at, TokenLocality] of [
        [primary, 'global'],
        [secondary, 'local'],
      ] as const) {
        const Name = `keys-${TokenLocality}`
        await at.must('PUT', '/v1/acl/auth-method', { Name, Type: 'jwt', TokenLocality, Config })
        await at.must('PUT', '/v1/acl/binding-rule', { AuthMethod: Name, BindType: 'service', BindName: 'web' })
        const BearerToken = await sign(key, { sub: 'web', aud: 'us' })
        const { SecretID } = await at.must<{ SecretID: string }>(
          'POST',
          '/v1/acl/login',
          { AuthMethod: Name, BearerToken },
          '',
        )
        await all.until('the secondary knows it', () => knows(secondary, SecretID))
        assert.equal(await knows(primary, SecretID), at === primary)
        await at.must('POST', '/v1/acl/logout', undefined, SecretID)
        await all.until('the secondary forgets it', async () => !(await knows(secondary, SecretID)))
      }
    })

    test('prepared queries fail over to the other datacenter, and DNS resolves its services', async () => {
      const service = { Name: 'far', Port: 80, Check: { TTL: '1h', Status: 'passing' } }
      for (const [at, other, dc] of [
        [primary, secondary, 'second'],
        [secondary, primary, 'first'],
      ] as const) {
        await other.must('PUT', '/v1/agent/service/register', service)
        for (const [n, Failover] of [
          { Datacenters: ['gone', dc] },
          { NearestN: 1 },
          { Targets: [{ Datacenter: dc }] },
        ].entries()) {
          const Name = `far-${n}`
          const { ID } = await at.must<{ ID: string }>('POST', '/v1/query', {
            Name,
            Service: { Service: 'far', Failover },
          })
          const find = () => at.must<{ Datacenter: string; Nodes: unknown[] }>('GET', `/v1/query/${Name}/execute`)
          await all.until('it is found', async () => (await find()).Nodes.length === 1)
          assert.equal((await find()).Datacenter, dc)
          await at.must('DELETE', `/v1/query/${ID}`)
        }
        const { answers } = await queryDns(at.ports.dns, `far.service.${dc}.consul`, 'SRV')
        assert.equal(answers?.length, 1)
        await other.must('PUT', '/v1/agent/service/deregister/far')
      }
    })

    test('each datacenter learns the other’s mesh gateways', async () => {
      for (const [at, dc] of [
        [primary, 'first'],
        [secondary, 'second'],
      ] as const) {
        const gateway = { Name: `gw-${dc}`, Kind: 'mesh-gateway', Port: 8443 }
        await at.must('PUT', '/v1/agent/service/register', gateway)
        for (const observer of [primary, secondary]) {
          await all.until(`${observer.name} knows ${gateway.Name}`, async () => {
            const found = await observer.must<Record<string, { Service: Fields }[]>>('GET', `${STATES}/mesh-gateways`)
            return found[dc]?.[0]?.Service.ID === gateway.Name
          })
        }
      }
      const states = async (at: SecuredAgent) => {
        const rows = await at.must<Fields[]>('GET', STATES)
        return rows.map(({ Datacenter, PrimaryModifyIndex }) => [Datacenter, PrimaryModifyIndex])
      }
      assert.deepEqual(await states(secondary), await states(primary))
      // The responses must be identical except for indexes.
      const one = '/v1/internal/federation-state/'
      for (const path of [STATES, `${STATES}/mesh-gateways`, `${one}first`, `${one}second`, `${one}third`, one]) {
        const [here, there] = [await primary.request('GET', path), await secondary.request('GET', path)]
        const normalized = ({ body }: { body: string }) => body.replace(/Index":\d+/g, 'Index":0')
        assert.deepEqual([there.status, normalized(there)], [here.status, normalized(here)], path)
      }
      assert.equal((await secondary.request('GET', STATES, undefined, UNKNOWN)).status, 403)
      assert.equal((await secondary.request('GET', `${one}third`)).status, 404)
    })

    test('an invalid replication token is reported, and replication resumes with a valid one', async () => {
      const status = () => secondary.must<Fields & { LastErrorMessage: string }>('GET', '/v1/acl/replication')
      const use = (Token: string) => secondary.must('PUT', '/v1/agent/token/replication', { Token })
      await use(UNKNOWN)
      // Wake the blocking query that still uses the previous token.
      await primary.must('PUT', '/v1/acl/policy', { Name: 'one' })
      await all.until('the error is reported', async () => /ACL not found/.test((await status()).LastErrorMessage))
      assert.equal((await status()).Running, true)
      await use(MANAGEMENT)
      await primary.must('PUT', '/v1/acl/policy', { Name: 'two' })
      await all.until('policies come again', async () => {
        return (await secondary.request('GET', '/v1/acl/policy/name/two')).status === 200
      })
    })

    test('the federation recovers from an outage of the primary', async () => {
      await primary.agent.kill()
      const write = (at: SecuredAgent, Name: string) =>
        at.request('PUT', '/v1/config', { Kind: 'service-defaults', Name })
      await all.until('the secondary misses it', async () => (await write(secondary, 'x')).status === 500)
      assert.equal((await secondary.request('PUT', '/v1/kv/own', 'x')).status, 200)
      assert.equal((await secondary.request('GET', '/v1/agent/connect/ca/leaf/another')).status, 200)
      primary = await start(primaryKind, 'first', [secondary], { after: primary })
      await all.until('it is back', async () => (await write(primary, 'late')).status === 200)
      await primary.must('PUT', '/v1/acl/policy', { Name: 'late' })
      await waitForReplication(['service-defaults'])
      await all.until('policies come again', async () => {
        return (await secondary.request('GET', '/v1/acl/policy/name/late')).status === 200
      })
      assert.equal((await write(secondary, 'later')).status, 200)
      await waitForReplication(['service-defaults'])
    })
  })
}
