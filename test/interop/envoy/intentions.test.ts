/** Intentions and JWTs, enforced by the oldest and the newest Envoy. The default is to deny. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:https'
import { type AddressInfo, connect } from 'node:net'
import { after, before, describe, test } from 'node:test'
import { exportJWK, generateKeyPair, SignJWT } from 'jose'
import { makeTestCa } from '../../support/certificates.ts'
import { type HttpOptions, http, type Mesh, NO_ENVOY, type Service, startMesh, tcp } from '../../support/envoy.ts'

const VERSIONS = ['oldest', 'newest'] as const
const LISTENER_CHANGES = /^listener_manager\.listener_(modified|in_place_updated)$/

const allow = (HTTP: object, JWT?: object) => ({ Action: 'allow', HTTP, JWT })
const deny = (HTTP: object) => ({ Action: 'deny', HTTP })
const OTHER = { Name: 'other', Action: 'allow' }

async function makeSigner(issuer: string) {
  const { privateKey, publicKey } = await generateKeyPair('ES256')
  const jwks = JSON.stringify({ keys: [{ ...(await exportJWK(publicKey)), alg: 'ES256' }] })
  const sign = (claims: object = {}) =>
    new SignJWT({ iss: issuer, aud: 'api', ...claims }).setProtectedHeader({ alg: 'ES256' }).sign(privateKey)
  return { jwks, sign }
}

describe('intentions', { skip: NO_ENVOY }, () => {
  let mesh: Mesh
  let web: Service
  let other: Service
  const destinations: Record<string, Service> = {}

  before(async () => {
    mesh = await startMesh()
    await mesh.config(...VERSIONS.map((Name) => ({ Kind: 'service-defaults', Name, Protocol: 'http' })))
    const upstreams = [...VERSIONS, 'db']
    await Promise.all([
      mesh.service('web', { upstreams }).then((service) => (web = service)),
      mesh.service('other', { upstreams }).then((service) => (other = service)),
      mesh
        .service('db', { app: 'tcp', envoyArgs: ['--drain-time-s', '1', '--disable-hot-restart'] })
        .then((db) => (destinations.db = db)),
      ...VERSIONS.map(async (version) => (destinations[version] = await mesh.service(version, { version }))),
    ])
    for (const { envoy } of [web, other]) for (const name of upstreams) await envoy.endpoints(name, 1)
  })
  after(() => mesh?.stop())

  test('a denied source cannot connect to a TCP service, and loses its connections after the drain time', async () => {
    await mesh.allow('web', 'db')
    await mesh.reachesTcp(web.upstream('db'), 'db')
    await assert.rejects(tcp(other.upstream('db')))
    const socket = connect(web.upstream('db'), '127.0.0.1').on('error', () => {})
    const closed = new Promise((done) => socket.once('close', done))
    socket.write('hello\n')
    await once(socket, 'data')
    await mesh.deny('web', 'db')
    await closed
    await assert.rejects(tcp(web.upstream('db')))
  })

  for (const version of VERSIONS) {
    const status = async (options?: HttpOptions) => (await http(web.upstream(version), options)).status
    const stat = (pattern: RegExp) => destinations[version]!.envoy.stat(pattern)
    let generation = 0

    /** Sets the permissions of `web`, and waits for a marker among them to take effect. */
    async function permit(...permissions: object[]): Promise<void> {
      const path = `/marker/${generation++}`
      const Permissions = [deny({ PathExact: `${path}/denied` }), allow({ PathExact: path }), ...permissions]
      await mesh.config({ Kind: 'service-intentions', Name: version, Sources: [{ Name: 'web', Permissions }, OTHER] })
      await mesh.until(
        'the permissions',
        async () => (await status({ path })) === 200 && (await status({ path: `${path}/denied` })) === 403,
      )
      // Envoy's main thread hands the filters to the worker one by one. Once both have responded again, all are in
      // place.
      await stat(LISTENER_CHANGES)
      await status()
    }

    async function assertStatuses(expected: number, requests: (string | HttpOptions)[]): Promise<void> {
      for (const each of requests) {
        assert.equal(await status(typeof each === 'string' ? { path: each } : each), expected, JSON.stringify(each))
      }
    }
    const withHeader = (name: string, ...values: (string | string[])[]) =>
      values.map((value) => ({ headers: { [name]: value } }))

    test(`${version}: a deny reaches open connections, and allowed sources lose nothing`, async () => {
      await mesh.allow('other', version)
      await mesh.allow('web', version)
      await mesh.reaches(other.upstream(version), version)
      await mesh.reaches(web.upstream(version), version)
      const traffic = mesh.traffic(other.upstream(version), { keepAlive: true })
      await traffic.more(3)
      const unchanged = async () => [
        await stat(LISTENER_CHANGES),
        await stat(/^http\.public_listener\.downstream_cx_total$/),
      ]
      const initial = await unchanged()
      for (let round = 0; round < 2; round++) {
        await mesh.deny('web', version)
        await mesh.until('the deny', async () => (await status()) === 403)
        const headers = { 'x-forwarded-client-cert': 'URI=spiffe://any/ns/default/dc/dc1/svc/other' }
        await assertStatuses(403, ['/', { headers }])
        await permit(allow({ Header: [{ Name: 'x-role', Exact: 'user' }] }))
        await traffic.more(3)
      }
      assert.deepEqual((await traffic.stop()).failures, [])
      assert.deepEqual(await unchanged(), initial)
    })

    test(`${version}: other spellings of a path do not bypass permissions`, async () => {
      const unusual = '/a//b/../c%2Fd;e'
      assert.equal((await http(other.upstream(version), { path: unusual })).echo?.path, unusual)
      await permit(deny({ PathPrefix: '/api/admin' }), deny({ PathExact: '/secret' }), allow({ PathPrefix: '/' }))
      await assertStatuses(200, [
        '/api/users',
        '/api/users?next=/../admin',
        '/api/repos/a%2Fb',
        '/api/x;v=1',
        '/secrets',
      ])
      await assertStatuses(403, [
        ...['/api/admin', '//api/admin', '/api//admin', '/api/./admin', '/x/../api/admin', '/x/%2e%2E/api/admin'],
        ...['/x/..;/api/admin', '/x%2f..%2fapi/admin', '/api%2Fadmin', '/api%5cadmin', '/api\\admin', '/api/%61dmin'],
        ...['/api/%2561dmin', '/api;x/admin', '/secret;x', '/secret?x', '/secre%74'],
      ])
      await permit(
        deny({ PathRegex: '/files/private.*' }),
        allow({ PathRegex: String.raw`.*\.css` }),
        allow({ PathPrefix: '/files/' }),
      )
      await assertStatuses(200, ['/a%20b.css', '/files/a%20b'])
      await assertStatuses(403, [
        '/admin;.css',
        '/admin%3F.css',
        '/files/../admin',
        '/files/%70rivate',
        '/files//private',
      ])
    })

    test(`${version}: the case and repetition of headers do not bypass permissions`, async () => {
      const role = (match: object) => ({ Header: [{ Name: 'X-Role', ...match }] })
      const mixed = ['ADMIN', ['user', 'admin'], ['admin', 'user'], 'user, admin']
      for (const match of [{ Exact: 'admin' }, { Prefix: 'adm' }, { Suffix: 'min' }, { Regex: '^adm.*$' }]) {
        await permit(deny(role(match)), allow({ PathPrefix: '/' }))
        await assertStatuses(200, ['/', ...withHeader('x-role', 'user')])
        await assertStatuses(403, withHeader('X-ROLE', 'admin', ...mixed))
      }
      for (const permissions of [
        [allow(role({ Exact: 'user' }))],
        [allow(role({ Prefix: 'us' }))],
        [allow(role({ Exact: 'admin', Invert: true }))],
        [deny(role({ Regex: 'us.*', Invert: true })), allow({ PathPrefix: '/' })],
      ]) {
        await permit(...permissions)
        await assertStatuses(200, withHeader('x-role', 'user'))
        await assertStatuses(403, ['/', ...withHeader('x-role', 'admin', ...mixed)])
      }
      await permit(allow({ Methods: ['GET'], Header: [{ Name: 'User-Agent', Prefix: 'Mozilla' }] }))
      await assertStatuses(200, withHeader('user-agent', 'Mozilla/5.0 (KHTML, like Gecko)'))
      await assertStatuses(403, [
        { method: 'POST', headers: { 'user-agent': 'Mozilla' } },
        ...withHeader('user-agent', ['Mozilla', 'curl']),
      ])
    })

    test(`${version}: JWTs are verified with local and remote keys`, async (t) => {
      const [local, remote, forger] = [await makeSigner('local'), await makeSigner('remote'), await makeSigner('local')]
      const ca = await makeTestCa()
      const server = createServer(await ca.issue({ ips: ['127.0.0.1'] }), (_, response) => response.end(remote.jwks))
      await once(server.listen(0, '127.0.0.1'), 'listening')
      t.after(() => server.close().closeAllConnections())
      const URI = `https://127.0.0.1:${(server.address() as AddressInfo).port}/keys`
      const JWKSCluster = { TLSCertificates: { TrustedCA: { InlineString: ca.cert } } }
      const names = { local: `local-${version}`, remote: `remote-${version}` }
      await mesh.config(
        {
          Kind: 'jwt-provider',
          Name: names.local,
          Issuer: 'local',
          Audiences: ['api'],
          JSONWebKeySet: { Local: { JWKS: btoa(local.jwks) } },
          Forwarding: { HeaderName: 'x-claims' },
        },
        {
          Kind: 'jwt-provider',
          Name: names.remote,
          Locations: [{ QueryParam: { Name: 'token' } }],
          JSONWebKeySet: { Remote: { URI, JWKSCluster } },
        },
      )
      const listenerChanges = await stat(LISTENER_CHANGES)
      const traffic = mesh.traffic(other.upstream(version), { keepAlive: true })
      const admin = { Name: names.local, VerifyClaims: [{ Path: ['user', 'role'], Value: 'admin' }] }
      await permit(
        allow({ PathPrefix: '/admin' }, { Providers: [admin] }),
        allow({ PathPrefix: '/remote' }, { Providers: [{ Name: names.remote }] }),
        allow({ PathPrefix: '/' }),
      )
      const bearer = (token: string) => ({ path: '/admin', headers: { authorization: `Bearer ${token}` } })
      const user = { role: 'admin' }
      const { headers } = await mesh.reaches(web.upstream(version), version, bearer(await local.sign({ user })))
      assert.deepEqual(JSON.parse(Buffer.from(String(headers['x-claims']), 'base64url').toString()).user, user)
      assert.equal(headers.authorization, undefined)
      await mesh.reaches(web.upstream(version), version, { path: `/remote?token=${await remote.sign()}` })
      const invalid = [
        local.sign(),
        local.sign({ user, aud: 'x' }),
        local.sign({ user, exp: 1 }),
        forger.sign({ user }),
        remote.sign({ user }),
      ]
      await assertStatuses(403, ['/admin', '/%61dmin', '/remote', `/remote?token=${await local.sign()}`])
      await assertStatuses(403, (await Promise.all(invalid)).map(bearer))
      await assertStatuses(200, ['/public'])
      assert.deepEqual((await traffic.stop()).failures, [])

      const JWT = { Providers: [{ Name: names.local }] }
      await mesh.config({ Kind: 'service-intentions', Name: version, JWT, Sources: [{ Name: 'web', Action: 'allow' }] })
      await mesh.until('the requirement of the entry', async () => (await status()) === 403)
      await mesh.reaches(web.upstream(version), version, bearer(await local.sign()))
      await assertStatuses(403, ['/'])
      assert.equal(await stat(LISTENER_CHANGES), listenerChanges)
    })
  }
})

test("a client agent follows its servers' default deny, without a restart", { skip: NO_ENVOY }, async (t) => {
  const mesh = await startMesh({ settings: { acl: { default_policy: 'allow' } } })
  t.after(() => mesh.stop())
  const [, web] = await Promise.all([mesh.service('db', { app: 'tcp' }), mesh.service('web', { upstreams: ['db'] })])
  await mesh.reachesTcp(web.upstream('db'), 'db')

  await mesh.servers[0]!.restart(undefined, { settings: { default_intention_policy: 'deny' } })
  await mesh.until('the refusal', async () => (await tcp(web.upstream('db')).catch(() => 'refused')) === 'refused')
  const caller = { Target: 'db', ClientCertURI: 'spiffe://any.consul/ns/default/dc/dc1/svc/web' }
  assert.deepEqual(await mesh.client.must('POST', '/v1/agent/connect/authorize', caller), {
    Authorized: false,
    Reason: 'Default intention policy',
  })
  await mesh.allow('web', 'db')
  await mesh.reachesTcp(web.upstream('db'), 'db')
})
