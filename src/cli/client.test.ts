/** How flags and environment select the agent and the credentials, and how connection errors are reported. */

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { createServer as createHttp } from 'node:http'
import { createServer as createTls } from 'node:https'
import type { AddressInfo } from 'node:net'
import { createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, suite, test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { cannedAgent, run } from './canned.suite.ts'
import { SILENCE_MS } from './observer.ts'
import { SILENT_AGENT_HINT } from './remedies.ts'

const DATACENTERS = { 'GET /v1/catalog/datacenters': { body: ['dc1', 'dc2'] } }
const LIST_DATACENTERS = ['catalog', 'datacenters']
/** A privileged port that nothing listens on and that is never assigned to another test. */
const CLOSED_ADDRESS = '127.0.0.1:1'
const SET_ADDRESS = 'set -http-addr or CONSUL_HTTP_ADDR to the address of a running agent'
const REFUSED_HINT = `Hint: no agent listens at this address. Start one, such as "consul agent -dev", or ${SET_ADDRESS}.\n`

let folder = ''
before(() => {
  folder = mkdtempSync(join(tmpdir(), 'proconsul-cli-'))
})
const agent = await cannedAgent(DATACENTERS)
after(() => rmSync(folder, { recursive: true }))

suite('agent address', () => {
  const success = { code: 0, out: 'dc1\ndc2\n', err: '' }
  test('comes from the environment, with or without a scheme', async () => {
    assert.deepEqual(await run(LIST_DATACENTERS, { env: { CONSUL_HTTP_ADDR: agent.address } }), success)
    assert.deepEqual(await run(LIST_DATACENTERS, { env: { CONSUL_HTTP_ADDR: `http://${agent.address}` } }), success)
  })
  test('comes from the flag, which overrides the environment', async () => {
    const env = { CONSUL_HTTP_ADDR: '127.0.0.1:1' }
    assert.deepEqual(await run([...LIST_DATACENTERS, `-http-addr=${agent.address}`], { env }), success)
    assert.deepEqual(await run([...LIST_DATACENTERS, '--http-addr', agent.address], { env }), success)
  })
  test('may be a Unix socket', async () => {
    const { env, requests } = await cannedAgent(DATACENTERS, join(folder, 'agent.sock'))
    assert.deepEqual(await run(LIST_DATACENTERS, { env }), success)
    assert.equal(requests.length, 1)
  })
  test('is rejected if the scheme is unknown', async () => {
    const { code, err } = await run(LIST_DATACENTERS, { env: { CONSUL_HTTP_ADDR: 'ftp://x' } })
    assert.equal(code, 1)
    assert.equal(err, 'Error connecting to Consul agent: Unknown protocol scheme: ftp\n')
  })
})

suite('redirects and proxies', () => {
  const redirect = (status: number, Location: string) => ({ status, headers: { Location }, body: '' })
  test('follows redirects with the same token, and turns a PUT into a GET on 301', async () => {
    const { env, requests } = await cannedAgent({
      'GET /v1/catalog/datacenters': redirect(301, '/elsewhere?x=1'),
      'GET /elsewhere?x=1': redirect(307, 'here'),
      'GET /here': { body: ['dc7'] },
      'PUT /v1/kv/a//b': redirect(301, '/v1/kv/a/b'),
    })
    assert.deepEqual(await run(LIST_DATACENTERS, { env: { ...env, CONSUL_HTTP_TOKEN: 't' } }), {
      code: 0,
      out: 'dc7\n',
      err: '',
    })
    assert.deepEqual(
      requests.map(({ url, headers }) => [url, headers['x-consul-token']]),
      [
        ['/v1/catalog/datacenters', 't'],
        ['/elsewhere?x=1', 't'],
        ['/here', 't'],
      ],
    )
    const { code, err } = await run(['kv', 'put', 'a//b', 'v'], { env })
    assert.deepEqual([code, err], [1, 'Error! Failed writing data: Unexpected response code: 404 ()\n'])
    assert.deepEqual(
      requests.slice(3).map(({ method, url, body }) => [method, url, body]),
      [
        ['PUT', '/v1/kv/a//b', 'v'],
        ['GET', '/v1/kv/a/b', ''],
      ],
    )
  })
  test('repeats a PUT on 308', async () => {
    const { env, requests } = await cannedAgent({
      'PUT /v1/kv/a': redirect(308, '/v1/kv/b'),
      'PUT /v1/kv/b': { body: true },
    })
    assert.equal((await run(['kv', 'put', 'a', 'v'], { env })).code, 0)
    assert.deepEqual(
      requests.map(({ url, body }) => [url, body]),
      [
        ['/v1/kv/a', 'v'],
        ['/v1/kv/b', 'v'],
      ],
    )
  })
  test('does not send credentials to another host', async () => {
    const other = await cannedAgent(DATACENTERS)
    const port = other.address.split(':')[1]
    const { env } = await cannedAgent({
      'GET /v1/catalog/datacenters': redirect(302, `http://localhost:${port}/v1/catalog/datacenters`),
    })
    const { code } = await run(LIST_DATACENTERS, { env: { ...env, CONSUL_HTTP_TOKEN: 't', CONSUL_HTTP_AUTH: 'u:p' } })
    assert.equal(code, 0)
    const [{ headers }] = other.requests as [(typeof other.requests)[number]]
    assert.deepEqual([headers['x-consul-token'], headers.authorization], [undefined, undefined])
  })
  test('uses the HTTP proxy for remote hosts but not for localhost', async () => {
    const url = 'http://consul.example:8500/v1/catalog/datacenters'
    const proxy = await cannedAgent({ [`GET ${url}`]: { body: ['far'] } })
    const proxies = { http_proxy: `http://me:pw@${proxy.address}` }
    const far = await run(LIST_DATACENTERS, { env: { CONSUL_HTTP_ADDR: 'consul.example:8500', ...proxies } })
    assert.deepEqual([far.code, far.out], [0, 'far\n'])
    const [{ headers }] = proxy.requests as [(typeof proxy.requests)[number]]
    assert.deepEqual([headers.host, headers['proxy-authorization']], ['consul.example:8500', 'Basic bWU6cHc='])
    const near = await cannedAgent(DATACENTERS)
    const port = near.address.split(':')[1]
    assert.equal((await run(LIST_DATACENTERS, { env: { CONSUL_HTTP_ADDR: `localhost:${port}`, ...proxies } })).code, 0)
    assert.equal(proxy.requests.length, 1)
  })
  test('stops after 10 redirects', async () => {
    const { env, requests } = await cannedAgent({
      'GET /v1/catalog/datacenters': redirect(301, '/v1/catalog/datacenters'),
    })
    const { code, err } = await run(LIST_DATACENTERS, { env })
    assert.equal(code, 1)
    assert.match(err, /stopped after 10 redirects\n$/)
    assert.equal(requests.length, 10)
  })
})

suite('credentials and scope', () => {
  const tokenOf = async (argv: string[], env: Record<string, string>) => {
    const { code } = await run([...LIST_DATACENTERS, ...argv], { env: { ...agent.env, ...env } })
    assert.equal(code, 0)
    return agent.requests.at(-1)!.headers['x-consul-token']
  }
  test('sends no token by default', async () => assert.equal(await tokenOf([], {}), undefined))
  test('takes the token from the environment, a flag or a file', async () => {
    const path = join(folder, 'token')
    writeFileSync(path, ' from-file\n')
    assert.equal(await tokenOf([], { CONSUL_HTTP_TOKEN: 'env' }), 'env')
    assert.equal(await tokenOf(['-token=flag'], { CONSUL_HTTP_TOKEN: 'env' }), 'flag')
    assert.equal(await tokenOf([], { CONSUL_HTTP_TOKEN: 'env', CONSUL_HTTP_TOKEN_FILE: path }), 'from-file')
    assert.equal(await tokenOf(['-token=flag'], { CONSUL_HTTP_TOKEN_FILE: path }), 'flag')
    assert.equal(await tokenOf(['-token=flag'], { CONSUL_HTTP_TOKEN_FILE: '/none/such' }), 'flag')
    assert.equal(await tokenOf(['-token='], { CONSUL_HTTP_TOKEN_FILE: path }), 'from-file')
    assert.equal(await tokenOf(['-token=flag', `-token-file=${path}`], {}), 'from-file')
    // An empty flag, as from an unset shell variable, counts as not set.
    assert.equal(await tokenOf(['-token='], { CONSUL_HTTP_TOKEN: 'env' }), 'env')
    assert.equal(await tokenOf(['-token-file='], { CONSUL_HTTP_TOKEN_FILE: path }), 'from-file')
    assert.equal(await tokenOf(['-token=', '-token-file='], {}), undefined)
  })
  test('reports a missing token file', async () => {
    const { code, err } = await run([...LIST_DATACENTERS, '-token-file=/none/such'], { env: agent.env })
    assert.equal(code, 1)
    assert.equal(
      err,
      'Error connecting to Consul agent: Error loading token file /none/such : open /none/such: no such file or directory\n',
    )
  })
  test('sends basic auth credentials', async () => {
    await run(LIST_DATACENTERS, { env: { ...agent.env, CONSUL_HTTP_AUTH: 'u:p:q' } })
    assert.equal(agent.requests.at(-1)!.headers.authorization, `Basic ${Buffer.from('u:p:q').toString('base64')}`)
    await run(LIST_DATACENTERS, { env: { ...agent.env, CONSUL_HTTP_AUTH: 'u' } })
    assert.equal(agent.requests.at(-1)!.headers.authorization, `Basic ${Buffer.from('u:').toString('base64')}`)
  })
  test('uses credentials in the address unless CONSUL_HTTP_AUTH is set', async () => {
    const address = `http://me:p%40ss@${agent.address}`
    const sentCredentials = async (env: Record<string, string>) => {
      assert.deepEqual(await run(LIST_DATACENTERS, { env: { CONSUL_HTTP_ADDR: address, ...env } }), {
        code: 0,
        out: 'dc1\ndc2\n',
        err: '',
      })
      const [, encoded = ''] = agent.requests.at(-1)!.headers.authorization!.split(' ')
      return atob(encoded)
    }
    assert.deepEqual(
      [await sentCredentials({}), await sentCredentials({ CONSUL_HTTP_AUTH: 'u:p' })],
      ['me:p@ss', 'u:p'],
    )
    const { err } = await run(LIST_DATACENTERS, { env: { CONSUL_HTTP_ADDR: `http://me:secret@${CLOSED_ADDRESS}` } })
    assert.match(err, /connection refused/)
    assert.doesNotMatch(err, /secret/)
  })
  test('sends datacenter, namespace and partition', async () => {
    await run(['catalog', 'services', '-datacenter=dc2', '-namespace=n'], { env: agent.env })
    assert.equal(agent.requests.at(-1)!.url, '/v1/catalog/services?dc=dc2&ns=n')
    await run(['catalog', 'services'], { env: { ...agent.env, CONSUL_NAMESPACE: 'e' } })
    assert.equal(agent.requests.at(-1)!.url, '/v1/catalog/services?ns=e')
    await run(['catalog', 'services', '-partition=p'], { env: { ...agent.env, CONSUL_PARTITION: 'q' } })
    assert.equal(agent.requests.at(-1)!.url, '/v1/catalog/services?partition=p')
    await run(['catalog', 'services'], { env: { ...agent.env, CONSUL_PARTITION: 'q' } })
    assert.equal(agent.requests.at(-1)!.url, '/v1/catalog/services?partition=q')
  })
})

suite('HTTPS', () => {
  test('reports invalid TLS files before connecting', async () => {
    const runWith = async (env: Record<string, string>) =>
      (await run(LIST_DATACENTERS, { env: { ...agent.env, ...env } })).err
    assert.equal(
      await runWith({ CONSUL_CACERT: '/none' }),
      'Error connecting to Consul agent: Error loading CA File: open /none: no such file or directory\n',
    )
    assert.equal(
      await runWith({ CONSUL_CLIENT_CERT: '/none' }),
      'Error connecting to Consul agent: both client cert and client key must be provided\n',
    )
  })
  test('reports a client certificate that cannot be used', async () => {
    const file = new URL('../../package.json', import.meta.url).pathname
    const env = { CONSUL_HTTP_ADDR: `https://${agent.address}`, CONSUL_CLIENT_CERT: file, CONSUL_CLIENT_KEY: file }
    assert.equal(
      (await run(LIST_DATACENTERS, { env })).err,
      'Error connecting to Consul agent: tls: failed to find any PEM data in certificate input\n',
    )
  })
  test('is enabled by scheme or environment, and reports a plain HTTP agent', async () => {
    for (const env of [
      { CONSUL_HTTP_ADDR: `https://${agent.address}` },
      { ...agent.env, CONSUL_HTTP_SSL: 'true', CONSUL_HTTP_SSL_VERIFY: 'false' },
    ]) {
      const { code, err } = await run(LIST_DATACENTERS, { env })
      assert.equal(code, 1)
      assert.equal(
        err,
        `Error listing datacenters: Get "https://${agent.address}/v1/catalog/datacenters": http: server gave HTTP response to HTTPS client\n`,
      )
    }
  })
  test('trusts certificates signed by a system CA or the configured CA', async (t) => {
    const file = (name: string) => fileURLToPath(new URL(`../host/testdata/tls/${name}.pem`, import.meta.url))
    const pem = readFileSync(file('good'))
    const server = createTls({ key: pem, cert: pem }, (_, response) => response.end('["dc1"]'))
    await new Promise<void>((done) => server.listen(0, '127.0.0.1', done))
    const { SSL_CERT_FILE: before } = process.env
    t.after(() => {
      server.close()
      if (before === undefined) delete process.env.SSL_CERT_FILE
      else process.env.SSL_CERT_FILE = before
    })
    const url = `https://127.0.0.1:${(server.address() as AddressInfo).port}`
    const runWith = (more: Record<string, string> = {}) =>
      run(LIST_DATACENTERS, { env: { CONSUL_HTTP_ADDR: url, ...more } })
    const success = { code: 0, out: 'dc1\n', err: '' }
    process.env.SSL_CERT_FILE = file('self')
    assert.equal(
      (await runWith()).err,
      `Error listing datacenters: Get "${url}/v1/catalog/datacenters": tls: failed to verify certificate: x509: certificate signed by unknown authority\n`,
    )
    assert.deepEqual(await runWith({ CONSUL_HTTP_SSL_VERIFY: 'false' }), success)
    assert.deepEqual(await runWith({ CONSUL_CACERT: file('authority') }), success)
    process.env.SSL_CERT_FILE = file('authority')
    assert.deepEqual(await runWith(), success)
    assert.deepEqual(await runWith({ CONSUL_HTTP_ADDR: url.replace('127.0.0.1', 'localhost') }), success)
  })
  test('warns about an invalid boolean setting and ignores it', async () => {
    const { code, err } = await run(LIST_DATACENTERS, { env: { ...agent.env, CONSUL_HTTP_SSL: 'foo' } })
    assert.equal(code, 0)
    assert.match(
      err,
      /\[WARN\] {2}consul-api: could not parse CONSUL_HTTP_SSL: error="strconv\.ParseBool: parsing \\"foo\\": invalid syntax"\n$/,
    )
  })
})

suite('request errors', () => {
  test('connection refused', async () => {
    const address = CLOSED_ADDRESS
    const { code, out, err } = await run(['members'], { env: { CONSUL_HTTP_ADDR: address } })
    assert.equal(code, 1)
    assert.equal(out, '')
    assert.equal(
      err,
      `Error retrieving members: Get "http://${address}/v1/agent/members?segment=_all": dial tcp ${address}: connect: connection refused\n${REFUSED_HINT}`,
    )
  })
  test('connection refused on a write', async () => {
    const address = CLOSED_ADDRESS
    const { err } = await run(['kv', 'put', 'x', 'y'], { env: { CONSUL_HTTP_ADDR: address } })
    assert.equal(
      err,
      `Error! Failed writing data: Put "http://${address}/v1/kv/x": dial tcp ${address}: connect: connection refused\n${REFUSED_HINT}`,
    )
  })
  test('invalid port', async () => {
    const { code, err } = await run(LIST_DATACENTERS, { env: { CONSUL_HTTP_ADDR: '127.0.0.1:99999' } })
    assert.equal(code, 1)
    assert.match(err, /: dial tcp: address 99999: invalid port\n$/)
  })
  test('missing Unix socket', async () => {
    const path = join(folder, 'none.sock')
    const { code, err } = await run(LIST_DATACENTERS, { env: { CONSUL_HTTP_ADDR: `unix://${path}` } })
    assert.equal(code, 1)
    assert.equal(
      err,
      `Error listing datacenters: Get "http://localhost/v1/catalog/datacenters": dial unix ${path}: connect: no such file or directory\nHint: no agent has created this socket. Start the agent, or ${SET_ADDRESS}.\n`,
    )
  })
  test('connection closed by the server', async () => {
    const server = createServer((socket) => socket.once('data', () => socket.end()))
    await new Promise<void>((listening) => server.listen(0, '127.0.0.1', listening))
    const { port } = server.address() as AddressInfo
    const { code, err } = await run(LIST_DATACENTERS, { env: { CONSUL_HTTP_ADDR: `127.0.0.1:${port}` } })
    server.close()
    assert.equal(code, 1)
    assert.match(err, /^Error listing datacenters: Get "http:.*": EOF\n$/)
  })
  test('a frozen agent is named while the command keeps waiting, and a slow request is not', async (t) => {
    t.mock.timers.enable({ apis: ['setTimeout'] })
    for (const isFrozen of [true, false]) {
      const server = createHttp().listen(0, '127.0.0.1')
      t.after(() => server.close())
      await once(server, 'listening')
      const env = { CONSUL_HTTP_ADDR: `127.0.0.1:${(server.address() as AddressInfo).port}` }
      const result = run(LIST_DATACENTERS, { env })
      const [, response] = await once(server, 'request')
      t.mock.timers.tick(SILENCE_MS)
      const [{ socket }, probe] = await once(server, 'request')
      if (!isFrozen) await Promise.all([once(socket, 'close'), probe.setHeader('Connection', 'keep-alive').end()])
      t.mock.timers.tick(SILENCE_MS)
      response.end('["dc1"]')
      assert.deepEqual(await result, { code: 0, out: 'dc1\n', err: isFrozen ? `${SILENT_AGENT_HINT}\n` : '' })
    }
  })
  test('error response from the agent', async () => {
    const failing = await cannedAgent({ 'GET /v1/catalog/datacenters': { status: 500, body: 'No cluster leader' } })
    const { code, err } = await run(LIST_DATACENTERS, { env: failing.env })
    assert.equal(code, 1)
    assert.equal(err, 'Error listing datacenters: Unexpected response code: 500 (No cluster leader)\n')
  })
})
