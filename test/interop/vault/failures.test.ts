/** Tests the leader's CA against Vault with the documented policy, on a Unix socket, and behind a proxy that fails. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import type { AddressInfo, Socket } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { after, before, suite, type TestContext, test } from 'node:test'
import { NO_VAULT, startVault, type VaultServer } from '../../support/vault.ts'
import { type CaConfig, chainsTo, makeCaServer, until } from '../../support/vault-ca.ts'

/** @returns true if it has responded. @param forward sends the request to Vault */
type Fault = (request: IncomingMessage, response: ServerResponse, forward: () => Promise<Response>) => unknown

suite('the Vault CA', { timeout: 120_000, skip: NO_VAULT }, () => {
  let vault: VaultServer
  let folder = ''
  let serial = 0

  before(async () => {
    folder = mkdtempSync(join(tmpdir(), 'vault-'))
    vault = await startVault([{ unix: { address: join(folder, 'vault.sock') } }])
  })
  after(async () => {
    await vault?.stop()
    rmSync(folder, { recursive: true, force: true })
  })

  const configWith = (overrides: CaConfig = {}): CaConfig => ({
    Address: vault.address,
    Token: vault.token,
    RootPKIPath: `root-${++serial}`,
    IntermediatePKIPath: `intermediate-${serial}`,
    CSRMaxPerSecond: 0,
    ...overrides,
  })

  async function startLeader(local?: CaConfig, env: Record<string, string> = {}) {
    const server = makeCaServer()
    server.clock.skipsWaitsUpToMs = 4_000
    await server.start({ ...(local && { local }), env })
    return server
  }

  const issuersOf = async ({ RootPKIPath }: CaConfig) =>
    (await vault.api<{ data: { keys: string[] } }>('GET', `${RootPKIPath}/issuers?list=true`)).data.keys.length

  async function startProxy(t: TestContext) {
    const proxy = { address: '', fault: (() => false) as Fault }
    const server = createServer(async (request, response) => {
      const body = (await text(request)) || null
      const headers = { 'X-Vault-Token': String(request.headers['x-vault-token']) }
      const forward = () => fetch(vault.address + request.url, { method: request.method!, headers, body })
      if (await proxy.fault(request, response, forward)) return
      const reply = await forward()
      response.writeHead(reply.status).end(await reply.text())
    })
    await once(server.listen(0, '127.0.0.1'), 'listening')
    t.after(() => server.close())
    proxy.address = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
    return proxy
  }

  test('needs no more than the documented policy, to rotate its root and to be replaced', async () => {
    const page = readFileSync(join(import.meta.dirname, '../../../docs/reference/ca-providers.md'), 'utf8')
    await vault.api('PUT', 'sys/policies/acl/documented', { policy: /```hcl\n(path "[^`]+)```/.exec(page)![1] })
    const role = { policies: ['documented'], period: '1h' }
    const { auth } = await vault.api<{ auth: { client_token: string } }>('POST', 'auth/token/create', role)
    const paths = { RootPKIPath: 'connect-root', IntermediatePKIPath: 'connect-dc1' }
    const server = await startLeader(configWith({ ...paths, Token: auth.client_token }))
    await server.signIntermediate()

    async function assertCrossSigned(rotate: () => Promise<unknown>) {
      const previous = server.activeRoot().RootCert
      await rotate()
      await until('the root changes', async () => server.activeRoot().RootCert !== previous)
      const leaf = await server.leaf()
      assert.deepEqual([chainsTo(leaf, server.activeRoot().RootCert), chainsTo(leaf, previous)], [true, true])
    }
    await assertCrossSigned(async () => {
      const next = { common_name: 'second', uri_sans: `spiffe://${server.trustDomain()}`, key_type: 'ec' }
      const { data } = await vault.api('POST', 'connect-root/root/rotate/internal', next)
      await vault.api('POST', 'connect-root/config/issuers', { default: data.issuer_id })
      await server.reelect()
    })
    await assertCrossSigned(() => server.configure({ CSRMaxPerSecond: 0 }, 'consul'))
    await assert.rejects(vault.api('GET', 'sys/mounts/connect-dc1'), /No secret engine mount/)
  })

  for (const [what, head] of Object.entries({
    'is cut off': 'HTTP/1.1 200 OK\r\nContent-Length: 700\r\n\r\n',
    'is cut off between chunks': 'HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n',
    'has no length and no body': 'HTTP/1.1 200 OK\r\n\r\n',
    "is a proxy's 404": 'HTTP/1.1 404 Not Found\r\nContent-Length: 0\r\n\r\n',
  })) {
    test(`keeps its root when the response with it ${what}`, async (t) => {
      const proxy = await startProxy(t)
      const local = configWith({ Address: proxy.address })
      const server = await startLeader(local)
      const { ID } = server.activeRoot()
      let isFaulty = true
      proxy.fault = ({ url, socket }) => url === `/v1/${local.RootPKIPath}/ca/pem` && isFaulty && socket.end(head)
      await assert.rejects(server.configure({ ...local, LeafCertTTL: '48h' }))
      isFaulty = false
      await server.configure({ ...local, LeafCertTTL: '48h' })
      assert.deepEqual([await issuersOf(local), server.activeRoot().ID], [1, ID])
    })
  }

  test('retries 412, 429 and server errors twice, or VAULT_MAX_RETRIES times', async (t) => {
    const proxy = await startProxy(t)
    const statuses: number[] = []
    proxy.fault = (_, response) => statuses.length > 0 && response.writeHead(statuses.shift()!).end()
    const server = await startLeader(configWith({ Address: proxy.address }))
    const leafAfter = (leader: typeof server, ...failures: number[]) => {
      statuses.push(...failures)
      return leader.leaf()
    }
    await leafAfter(server, 412, 500)
    await leafAfter(server, 429, 503)
    await assert.rejects(leafAfter(server, 503, 503, 504), /504 Gateway Timeout/)
    for (const status of [400, 501]) await assert.rejects(leafAfter(server, status), new RegExp(`: ${status} `))
    const impatient = await startLeader(configWith({ Address: proxy.address }), { VAULT_MAX_RETRIES: '0' })
    await assert.rejects(leafAfter(impatient, 412), /412 Precondition Failed/)
  })

  test('retries after a lost connection, unless the request generates a key', async (t) => {
    const proxy = await startProxy(t)
    const server = await startLeader(configWith({ Address: proxy.address }))
    const losses = [(socket: Socket) => socket.resetAndDestroy(), (socket: Socket) => socket.end()]
    proxy.fault = ({ socket }) => losses.shift()?.(socket)
    assert.ok(chainsTo(await server.leaf(), server.activeRoot().RootCert))

    proxy.fault = async ({ url, socket }, _, forward) =>
      url!.endsWith('/root/generate/internal') && (await forward()) && socket.end()
    const config = configWith({ Address: proxy.address })
    await assert.rejects(server.configure(config), /EOF/)
    assert.equal(await issuersOf(config), 1)
  })

  test('creates one root although the response to that is a server error', async (t) => {
    const proxy = await startProxy(t)
    proxy.fault = async ({ url }, response, forward) =>
      url!.endsWith('/root/generate/internal') && (await forward()) && response.writeHead(504).end()
    const config = configWith({ Address: proxy.address })
    const server = await startLeader()
    await assert.rejects(server.configure(config), /504 Gateway Timeout/)
    await server.configure(config)
    assert.equal(await issuersOf(config), 1)
  })

  test('is reached on a Unix socket, and at a URL with a query', async () => {
    for (const Address of [`unix://${join(folder, 'vault.sock')}`, `${vault.address}/?a=b`]) {
      const server = await startLeader(configWith({ Address }))
      assert.ok(chainsTo(await server.leaf(), server.activeRoot().RootCert))
    }
    const Address = `unix://${join(folder, 'absent.sock')}`
    await assert.rejects(startLeader(configWith({ Address })), /dial unix \S+absent.sock: connect: no such file/)
  })

  test('gets only escaped paths below /v1', async () => {
    const server = await startLeader()
    await assert.rejects(server.configure(configWith({ IntermediatePKIPath: '../other' })), /invalid path in Vault/)
    await server.configure(configWith({ IntermediatePKIPath: 'a?b#c//d' }))
    await vault.api('GET', 'sys/mounts/a%3Fb%23c/d/tune')
  })
})
