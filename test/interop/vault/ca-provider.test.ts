/** Tests the leader's CA against Vault: credential files, token renewal, rotations and environment variables. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { X509Certificate } from 'node:crypto'
import { once } from 'node:events'
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:https'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { after, before, suite, test } from 'node:test'
import { makeTestCa, writeAll } from '../../support/certificates.ts'
import { freePorts } from '../../support/process.ts'
import { NO_VAULT, startVault, type VaultServer } from '../../support/vault.ts'
import { type CaConfig, chainsTo, makeCaServer, until } from '../../support/vault-ca.ts'

const HOUR_MS = 3_600_000

suite('the Vault CA provider', { timeout: 120_000, skip: NO_VAULT }, () => {
  let vault: VaultServer
  let folder = ''
  let secrets = ''
  /** A second listener of the same Vault, which requires a client certificate. */
  let tlsAddress = ''
  let pem: Record<'ca' | 'cert' | 'key', string>
  let tls: typeof pem
  let serial = 0

  before(async () => {
    folder = mkdtempSync(join(tmpdir(), 'vault-ca-'))
    secrets = join(folder, 'secrets')
    mkdirSync(secrets)
    const ca = await makeTestCa()
    pem = { ca: ca.cert, ...(await ca.issue({ names: ['vault.test'] })) }
    tls = writeAll(join(folder, 'tls'), { ca: pem.ca, cert: pem.cert, key: pem.key })
    const address = `127.0.0.1:${(await freePorts()).http}`
    tlsAddress = `https://${address}`
    const clientAuth = { tls_client_ca_file: tls.ca, tls_require_and_verify_client_cert: true }
    vault = await startVault([{ address, tls_cert_file: tls.cert, tls_key_file: tls.key, ...clientAuth }])
    const all = 'capabilities = ["create", "read", "update", "delete", "list", "sudo"]'
    await vault.api('PUT', 'sys/policies/acl/ca', { policy: `path "*" { ${all} }` })
    await vault.api('POST', 'sys/auth/approle', { type: 'approle' })
  })
  after(async () => {
    await vault?.stop()
    rmSync(folder, { recursive: true, force: true })
  })

  /** A configuration with its own PKI mounts. */
  const configWith = (overrides: CaConfig = {}): CaConfig => ({
    Address: vault.address,
    RootPKIPath: `root-${++serial}`,
    IntermediatePKIPath: `intermediate-${serial}`,
    // Disable the rate limit, which would wait for a timer.
    CSRMaxPerSecond: 0,
    ...('AuthMethod' in overrides ? {} : { Token: vault.token }),
    ...overrides,
  })

  async function newRole(options: object = {}) {
    const path = `auth/approle/role/role-${++serial}`
    await vault.api('POST', path, { token_policies: ['ca'], ...options })
    const { role_id } = (await vault.api('GET', `${path}/role-id`)).data
    const { secret_id } = (await vault.api('POST', `${path}/secret-id`)).data
    return { role_id: role_id!, secret_id: secret_id! }
  }

  const appRole = (Params: object) => ({ AuthMethod: { Type: 'approle', Params } })

  async function appRoleFilesIn(directory: string) {
    const files = writeAll(join(directory, `role-${++serial}`), await newRole())
    return { role_id_file_path: files.role_id, secret_id_file_path: files.secret_id }
  }

  async function startLeader(options?: Parameters<ReturnType<typeof makeCaServer>['start']>[0]) {
    const server = makeCaServer()
    await server.start(options)
    const signs = async () => assert.ok(chainsTo(await server.leaf(), server.activeRoot().RootCert))
    const sentTo = (suffix: string) => server.requests.filter(({ url }) => url.endsWith(suffix))
    return { ...server, signs, sentTo }
  }

  suite('credential files', () => {
    const OUTSIDE = /is outside the directories allowed for Vault credentials: .*proconsul\.vault_credential_dirs/

    test('are rejected outside the allowed directories, by any setting or path', async () => {
      const server = await startLeader({ dirs: [secrets] })
      const inside = await appRoleFilesIn(secrets)
      const { sibling } = writeAll(`${secrets}-sibling`, { sibling: 'private' })
      symlinkSync(tls.key, join(secrets, 'file-link'))
      symlinkSync(dirname(tls.key), join(secrets, 'directory-link'))
      const indirect = ['../tls/key.pem', 'file-link', 'directory-link/key.pem', 'directory-link/missing']
      for (const path of [tls.key, sibling, join(folder, 'missing'), ...indirect.map((each) => `${secrets}/${each}`)]) {
        for (const overrides of [
          appRole({ role_id_file_path: path }),
          appRole({ ...inside, secret_id_file_path: path }),
          { AuthMethod: { Type: 'jwt', Params: { role: 'r', path } } },
          { auth_method: { type: 'kubernetes', params: { role: 'r', token_path: ` ${path} ` } }, Token: '' },
          { CAFile: path },
          { capath: path },
          { CertFile: path, KeyFile: inside.role_id_file_path },
          { CertFile: inside.role_id_file_path, KeyFile: path },
        ]) {
          await assert.rejects(server.configure(configWith(overrides)), OUTSIDE, JSON.stringify(overrides))
        }
      }
      await assert.rejects(server.configure(configWith({ CAPath: secrets })), OUTSIDE, 'a link among its files')
      assert.deepEqual([server.requests, server.state().config!.Provider], [[], 'consul'])
    })

    test('are read from an allowed directory, through the symlinks of a Kubernetes volume', async () => {
      const volume = join(folder, 'volume')
      const material = { ...(await newRole()), ca: pem.ca, cert: pem.cert, key: pem.key }
      writeAll(join(volume, '..2026'), material)
      symlinkSync('..2026', join(volume, '..data'))
      for (const name of Object.keys(material)) symlinkSync(`..data/${name}.pem`, join(volume, name))
      symlinkSync(volume, join(folder, 'mount'))
      const at = (name: string) => join(folder, 'mount', name)
      const server = await startLeader({ dirs: [at('')] })
      const login = appRole({ role_id_file_path: at('role_id'), secret_id_file_path: at('secret_id') })
      const secured = { Address: tlsAddress, TLSServerName: 'vault.test', CertFile: at('cert'), KeyFile: at('key') }
      await server.configure(configWith({ ...login, ...secured, CAPath: at('') }))
      await server.signs()

      execFileSync('mkfifo', [at('fifo')])
      writeFileSync(at('large'), Buffer.alloc(5 << 20))
      for (const [name, expected] of Object.entries({
        fifo: /not a regular/,
        large: /larger than/,
        'no/file': /ENOENT/,
      })) {
        await assert.rejects(server.configure(configWith(appRole({ role_id_file_path: at(name) }))), expected)
      }
    })

    test('are checked again at each login', async () => {
      const files = await appRoleFilesIn(secrets)
      const server = await startLeader({ dirs: [secrets] })
      await server.configure(configWith(appRole(files)))
      rmSync(files.secret_id_file_path)
      symlinkSync(tls.key, files.secret_id_file_path)
      await vault.api('POST', 'auth/token/revoke', { token: server.requests.at(-1)!.headers['X-Vault-Token'] })
      await assert.rejects(server.leaf(), /403/)
      assert.match(server.logged.at(-1)!, OUTSIDE)
      assert.equal(server.sentTo('/login').length, 1)
    })

    for (const source of ['stored', 'local'] as const) {
      test(`named by the ${source} configuration are allowed only for the same Vault`, async () => {
        const files = await appRoleFilesIn(folder)
        const config = configWith(appRole(files))
        const server = await startLeader(source === 'local' ? { local: config } : { dirs: [folder] })
        if (source === 'stored') {
          await server.configure(config)
          await server.start({ dirs: [secrets] })
        }
        await server.signs()
        const warnings = server.logged.filter((line) => line.startsWith('The stored CA configuration reads a file'))
        assert.equal(warnings.length, source === 'stored' ? 2 : 0)
        await server.configure({ ...config, LeafCertTTL: '48h' })
        await server.signs()

        server.requests.length = 0
        for (const change of [
          { Address: 'http://127.0.0.1:1' },
          { address: 'http://127.0.0.1:1' },
          { Namespace: 'other' },
          { TLSSkipVerify: true },
          { TLSServerName: 'other.test' },
          { AuthMethod: { Type: 'approle', MountPath: 'other', Params: files } },
          { AuthMethod: { Type: 'jwt', MountPath: 'approle', Params: { role: 'r', path: files.secret_id_file_path } } },
          appRole({ role_id_file_path: files.secret_id_file_path }),
          appRole({ ...files, secret_id_file_path: tls.key }),
        ]) {
          await assert.rejects(server.configure({ ...config, ...change }), OUTSIDE, JSON.stringify(change))
        }
        assert.deepEqual(server.requests, [])
      })
    }

    test('are not allowed by a path that was stored but never used', async () => {
      const server = await startLeader()
      const config = configWith(appRole({ ...(await newRole()), role_id_file_path: tls.key }))
      await server.configure(config)
      await assert.rejects(server.configure({ ...config, ...appRole({ role_id_file_path: tls.key }) }), OUTSIDE)
    })
  })

  suite('the Vault token', () => {
    test('from a single-use secret ID survives renewals, outages, reconfiguration and elections', async () => {
      const files = writeAll(secrets, await newRole({ secret_id_num_uses: 1, token_ttl: '10m' }))
      const local = configWith(appRole({ role_id_file_path: files.role_id, secret_id_file_path: files.secret_id }))
      const server = await startLeader({ local })
      await server.tick()
      server.network.down = true
      await server.tick()
      server.network.down = false
      assert.equal(await server.tick(), 10_000)
      await server.signs()
      assert.deepEqual([server.sentTo('/login').length, server.sentTo('/renew-self').length], [1, 3])

      await server.configure({ ...local, LeafCertTTL: '48h' })
      // One for the token, and one on each clock for the intermediate.
      assert.equal(server.timers.size, 3, 'the replaced provider has stopped renewing')
      rmSync(files.secret_id)
      await server.reelect()
      await server.signs()
      server.stop()
      assert.equal(server.timers.size, 0)
    })

    test('is renewed to its full TTL, even if partly used up before', async () => {
      const created = { policies: ['ca'], ttl: '10m' }
      const { auth } = await vault.api<{ auth: { client_token: string } }>('POST', 'auth/token/create', created)
      const token = auth.client_token
      await vault.api('POST', 'auth/token/renew', { token, increment: '5m' })
      const server = await startLeader({ local: configWith({ Token: token }) })
      assert.ok((await server.tick()) <= 200_000)
      // Two thirds of the full ten minutes; the remaining five would give half of that.
      for (let i = 0; i < 2; i++) assert.ok((await server.tick()) > 350_000)
      assert.ok(Number((await vault.api('POST', 'auth/token/lookup', { token })).data.ttl) > 500)
    })

    test('is replaced near its maximum TTL, and stays in use if the login fails', async () => {
      const files = writeAll(secrets, await newRole({ token_ttl: '20m' }))
      const role = `auth/approle/role/role-${serial}`
      const login = appRole({ role_id_file_path: files.role_id, secret_id_file_path: files.secret_id })
      const server = await startLeader({ local: configWith(login) })
      await vault.api('POST', role, { token_ttl: '5m', token_max_ttl: '5m' })
      writeFileSync(files.secret_id, 'expired')
      await server.tick()
      assert.match(server.logged.at(-1)!, /^Error renewing token .* invalid role or secret ID/)
      await server.signs()
      writeFileSync(files.secret_id, (await vault.api('POST', `${role}/secret-id`)).data.secret_id!)
      await server.tick()
      assert.match(server.logged.at(-1)!, /^Successfully re-authenticated/)
      await server.signs()
    })

    test('is replaced by a new login if it is revoked or not renewable', async () => {
      const revoked = await startLeader({ local: configWith(appRole(await newRole())) })
      await vault.api('POST', 'auth/token/revoke', { token: revoked.requests.at(-1)!.headers['X-Vault-Token'] })
      await Promise.all([revoked.signs(), revoked.signs()])
      assert.equal(revoked.sentTo('/login').length, 2)

      const batch = await startLeader({
        local: configWith(appRole(await newRole({ token_type: 'batch', token_ttl: '10m' }))),
      })
      await batch.tick()
      assert.deepEqual([batch.sentTo('/login').length, batch.sentTo('/renew-self').length], [2, 0])
      await batch.signs()
    })
  })

  suite('keeps signing', () => {
    test('when only IntermediatePKIPath changes', async () => {
      const local = configWith()
      const server = await startLeader({ local })
      const { ID, RootCert } = server.activeRoot()
      for (const IntermediatePKIPath of ['moved', local.IntermediatePKIPath]) {
        await server.configure({ ...local, IntermediatePKIPath })
        assert.ok(chainsTo(await server.leaf(), RootCert))
        assert.deepEqual(
          [server.activeRoot().ID, server.state().config!.Config!.IntermediatePKIPath],
          [ID, IntermediatePKIPath],
        )
      }
    })

    test('when the same root moves between the built-in provider and Vault', async () => {
      const { cert, key } = await makeTestCa()
      const inVault = configWith()
      const builtIn = { RootCert: cert, PrivateKey: key, CSRMaxPerSecond: 0 }
      await vault.api('POST', `sys/mounts/${inVault.RootPKIPath}`, { type: 'pki', config: { max_lease_ttl: '87600h' } })
      await vault.api('POST', `${inVault.RootPKIPath}/config/ca`, { pem_bundle: cert + key })
      const server = await startLeader()
      await server.configure(builtIn, 'consul')
      const { ID, SigningKeyID } = server.activeRoot()
      await server.configure(inVault)
      await server.signs()
      await server.configure(builtIn, 'consul')
      await server.signs()
      assert.deepEqual([server.activeRoot().ID, server.activeRoot().SigningKeyID], [ID, SigningKeyID])
    })

    async function rotateInVault({ RootPKIPath }: CaConfig) {
      const next = { common_name: `root ${++serial}`, key_type: 'ec' }
      const { data } = await vault.api('POST', `${RootPKIPath}/root/rotate/internal`, next)
      await vault.api('POST', `${RootPKIPath}/root/replace`, { default: data.issuer_id })
      return `${data.certificate}\n`
    }

    test('with a root that is rotated inside Vault, cross-signed by the previous one', async () => {
      const local = configWith()
      // A least-privilege policy, with the path that the manual names for cross-signing.
      const rules = Object.entries({
        'sys/mounts/*': '"create", "read", "update", "delete"',
        [`${local.IntermediatePKIPath}/*`]: '"create", "read", "update", "delete"',
        [`${local.RootPKIPath}/ca/pem`]: '"read"',
        [`${local.RootPKIPath}/root/*`]: '"update"',
        [`${local.RootPKIPath}/issuer/+/sign-self-issued`]: '"update"',
      }).map(([path, capabilities]) => `path "${path}" { capabilities = [${capabilities}] }`)
      await vault.api('PUT', 'sys/policies/acl/rotation', { policy: rules.join('\n') })
      const role = await newRole({ token_policies: ['rotation'] })
      Object.assign(local, { Token: '', ...appRole(role) })
      const server = await startLeader({ local })
      const triggers = {
        'the hourly check': server.tick,
        'an election': server.reelect,
        'the same configuration': () => server.configure(server.state().config!.Config!),
        'a changed configuration': () => server.configure({ ...local, LeafCertTTL: '48h' }),
        'a request of another datacenter': () => server.signIntermediate(),
      }
      for (const [name, trigger] of Object.entries(triggers)) {
        const previous = server.activeRoot().RootCert
        const next = await rotateInVault(local)
        await trigger()
        await until(`${name} adopts the root`, async () => server.activeRoot().RootCert === next)
        const leaf = await server.leaf()
        assert.deepEqual([chainsTo(leaf, next), chainsTo(leaf, previous)], [true, true], name)
        assert.ok(server.state().roots.some(({ RootCert }) => RootCert === previous))
      }
    })

    test('with its root while that is missing in Vault, and with a new root if the intermediate is lost too', async () => {
      const local = configWith()
      const server = await startLeader({ local })
      const { ID } = server.activeRoot()
      for (const mount of [local.RootPKIPath, local.IntermediatePKIPath]) {
        await vault.api('DELETE', `sys/mounts/${mount}`)
        await server.reelect()
        await server.signs()
        assert.equal(server.activeRoot().ID === ID, mount === local.RootPKIPath)
      }
    })

    test('when a new root that Vault cannot cross-sign is rejected without force', async () => {
      const [local, next] = [configWith(), configWith()]
      const server = await startLeader({ local })
      await vault.api('POST', `sys/mounts/${next.RootPKIPath}`, { type: 'pki' })
      const generated = await vault.api('POST', `${next.RootPKIPath}/intermediate/generate/internal`, {
        common_name: 'Issuing CA',
      })
      const request = { csr: generated.data.csr, format: 'pem_bundle' }
      const { certificate } = (await vault.api('POST', `${local.RootPKIPath}/root/sign-intermediate`, request)).data
      await vault.api('POST', `${next.RootPKIPath}/intermediate/set-signed`, { certificate })
      await assert.rejects(server.configure(next), /not self-issued.*-force-without-cross-signing/)
      await server.signs()
    })

    test('with a warning if a rotated root has the same name', async () => {
      const local = configWith()
      const server = await startLeader({ local })
      for (const _ of ['first', 'second']) {
        assert.ok(!server.logged.some((line) => line.includes('its own common name')))
        const rotated = await vault.api('POST', `${local.RootPKIPath}/root/rotate/internal`, { common_name: 'Root' })
        await vault.api('POST', `${local.RootPKIPath}/root/replace`, { default: rotated.data.issuer_id })
        await server.reelect()
      }
      assert.ok(server.logged.some((line) => line.includes('its own common name')))
    })

    test('with a rotated root whose predecessor was deleted', async () => {
      const local = configWith()
      const server = await startLeader({ local })
      const { data } = await vault.api('GET', `${local.RootPKIPath}/config/issuers`)
      const next = await rotateInVault(local)
      await vault.api('DELETE', `${local.RootPKIPath}/issuer/${data.default}`)
      await server.reelect()
      assert.equal(server.activeRoot().RootCert, next)
      assert.ok(server.logged.some((line) => line.startsWith('Could not cross-sign the new root')))
      await server.signs()
    })
  })

  suite('the mounts', () => {
    const keysIn = (mount: unknown) =>
      vault.api<{ data: { keys: string[] } }>('GET', `${mount}/keys?list=true`).then(
        ({ data }) => data.keys.length,
        () => 0,
      )

    test('may exist empty, follow the TTLs, and keep one key through renewals and rotations', async () => {
      const local = configWith({ IntermediateCertTTL: '300h' })
      const mount = local.IntermediatePKIPath
      await vault.api('POST', `sys/mounts/${mount}`, { type: 'pki' })
      const server = await startLeader({ local })
      const hoursOf = (pem: string) => {
        const { validFromDate, validToDate } = new X509Certificate(pem)
        return Math.round((validToDate.getTime() - validFromDate.getTime()) / HOUR_MS)
      }
      const signingCert = () => server.activeRoot().IntermediateCerts!.at(-1)!
      assert.deepEqual([hoursOf(signingCert()), hoursOf(await server.leaf())], [300, 72])

      const longer = { ...local, IntermediateCertTTL: '2000h', LeafCertTTL: '100h' }
      await server.configure(longer)
      server.clock.aheadMs = 151 * HOUR_MS
      await server.tick()
      await until('the intermediate is renewed', async () => hoursOf(signingCert()) === 2000)
      await server.signs()
      assert.equal(hoursOf(await server.leaf()), 100)

      await server.configure({ ...longer, RootPKIPath: `other-${serial}`, IntermediatePKIPath: `/${mount}/` })
      await server.signs()
      assert.equal(await keysIn(mount), 1)
    })

    test('cannot change the key of their root', async () => {
      const local = configWith({ PrivateKeyBits: 384 })
      const server = await startLeader({ local })
      const next = { ...local, PrivateKeyBits: 521 }
      await assert.rejects(
        server.configure(next),
        /cannot update the PrivateKeyBits field without changing RootPKIPath/,
      )
      await server.configure({ ...next, RootPKIPath: `other-${serial}` })
      assert.equal(server.activeRoot().PrivateKeyBits, 521)
    })

    test('of a secondary datacenter keep no key of a refused request, and a wrong token can be replaced', async () => {
      const primary = await startLeader({ local: configWith() })
      const server = makeCaServer(primary)
      const local = configWith()
      await server.start({ local: { ...local, Token: 'wrong' } })
      await until('the provider fails', async () => server.logged.some((line) => line.includes('403')))
      server.wan.signs = false
      await assert.rejects(server.configure(local), /Permission denied/)
      assert.equal(await keysIn(local.IntermediatePKIPath), 0)

      server.wan.signs = true
      await server.configure(local)
      assert.ok(chainsTo(await server.leaf(), primary.activeRoot().RootCert))
      const { subjectAltName } = new X509Certificate(server.activeRoot().IntermediateCerts!.at(-1)!)
      assert.ok(subjectAltName!.includes(`URI:spiffe://${primary.trustDomain()}`))

      await primary.configure(configWith())
      await until('the new root is adopted', async () => server.activeRoot().ID === primary.activeRoot().ID)
      assert.ok(chainsTo(await server.leaf(), primary.activeRoot().RootCert))
      assert.equal(await keysIn(local.IntermediatePKIPath), 1)
    })

    for (const isShared of [true, false]) {
      test(`of a promoted secondary with ${isShared ? "the primary's" : 'its own'} root path serve it`, async () => {
        const first = configWith()
        const primary = await startLeader({ local: first })
        const server = makeCaServer(primary)
        const local = { ...configWith(), ...(isShared && { RootPKIPath: first.RootPKIPath }) }
        await server.start({ local })
        await until('it signs', async () => chainsTo(await server.leaf(), primary.activeRoot().RootCert))
        await server.follow(undefined, { local })
        assert.ok(chainsTo(await server.leaf(), primary.activeRoot().RootCert))
        await server.force()
        assert.equal(server.activeRoot().ID === primary.activeRoot().ID, isShared)
        for (const chain of [await server.leaf(), await server.signIntermediate()])
          assert.ok(chainsTo(chain, server.activeRoot().RootCert))
        server.stop()
      })
    }
  })

  suite('environment variables', () => {
    const clientEnv = () => ({ VAULT_ADDR: tlsAddress, VAULT_CLIENT_CERT: tls.cert, VAULT_CLIENT_KEY: tls.key })

    test('set the address and TLS options', async () => {
      const local = configWith({ Address: '' })
      const named = { ...clientEnv(), VAULT_TLS_SERVER_NAME: 'vault.test' }
      for (const env of [
        { ...named, VAULT_CACERT: tls.ca },
        { ...named, VAULT_CACERT_BYTES: pem.ca },
        { ...named, VAULT_CAPATH: dirname(tls.ca) },
        { ...clientEnv(), VAULT_SKIP_VERIFY: 'true' },
      ]) {
        await (await startLeader({ local, env })).signs()
      }
      await assert.rejects(startLeader({ local, env: named }), /x509: /)
      await assert.rejects(
        startLeader({ local, env: { ...named, VAULT_SKIP_VERIFY: 'maybe' } }),
        /parse VAULT_SKIP_VERIFY/,
      )
    })

    test('do not override the configuration, and never supply the token', async () => {
      const local = configWith({ Address: tlsAddress, CAFile: tls.ca, TLSServerName: 'vault.test' })
      const wrong = { VAULT_ADDR: 'http://127.0.0.1:1', VAULT_CACERT: tls.key, VAULT_TLS_SERVER_NAME: 'other.test' }
      const server = await startLeader({ local, env: { ...clientEnv(), ...wrong, VAULT_TOKEN: vault.token } })
      await assert.rejects(server.configure({ ...local, Token: '' }), /must provide a Vault token/)
    })

    // Namespaces need Vault Enterprise, so only the requests are checked.
    test('set the namespace, timeout and proxy', async () => {
      const server = await startLeader({ env: { VAULT_NAMESPACE: 'root', VAULT_CLIENT_TIMEOUT: '45' } })
      await server.configure(configWith())
      const sent = () =>
        new Set(server.requests.splice(0).map((each) => `${each.headers['X-Vault-Namespace']} ${each.timeoutMs}`))
      assert.deepEqual(sent(), new Set(['root 45000']))
      await server.start({ env: { VAULT_NAMESPACE: 'root' } })
      await server.configure({ ...server.state().config!.Config, Namespace: 'root/' })
      assert.deepEqual(sent(), new Set(['root 60000', 'root/ 60000']))
      // A retry would wait for this server's clock, which stands still.
      const env = { VAULT_PROXY_ADDR: 'http://127.0.0.1:1', VAULT_MAX_RETRIES: '0' }
      await assert.rejects(server.start({ env }), /proxyconnect tcp/)
    })
  })

  test('rejects redirects from HTTPS to HTTP, and redirect loops', async (t) => {
    let location = vault.address
    const standby = createServer({ cert: pem.cert, key: pem.key }, (request, response) => {
      response.writeHead(307, { Location: location + request.url }).end()
    })
    await once(standby.listen(0, '127.0.0.1'), 'listening')
    t.after(() => standby.close())
    const Address = `https://127.0.0.1:${(standby.address() as AddressInfo).port}`
    const server = await startLeader()
    const config = configWith({ Address, TLSSkipVerify: true })
    await assert.rejects(server.configure(config), /refused Vault's redirect from HTTPS to http:/)
    location = Address
    await assert.rejects(server.configure(config), /307 Temporary Redirect/)
  })
})
