/** The causes that the doctor gives for the output of real probes: behind a proxy, without a resolver, without Docker. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { after, test } from 'node:test'
import { describeRequestError } from '../../host/http-client/request-error.ts'
import { parseUrl } from '../../host/http-client/url.ts'
import { dialTcp } from '../../host/net/dial.ts'
import { runProbe } from '../../host/probes/probes.ts'
import type { Probe } from '../../model/catalog/check-settings.ts'
import { causeOf } from './check-causes.ts'

const tls = { skipVerify: false, serverName: '' }
const timeout = 60_000

/** The port of the target is the status, and port 1 gets none. */
const proxy = createServer(({ url }, response) => response.writeHead(Number(new URL(url!).port)).end('by the proxy'))
proxy.on('connect', ({ url }, socket) => {
  const status = url!.split(':')[1]
  socket.on('error', () => {}).on('end', () => socket.destroy())
  if (status === '1') socket.resume()
  else socket.end(`HTTP/1.1 ${status} No\r\n\r\n`)
})
await once(proxy.listen(0, '127.0.0.1'), 'listening')
after(() => proxy.close())
const at = `127.0.0.1:${(proxy.address() as AddressInfo).port}`
Object.assign(process.env, { HTTP_PROXY: `http://me:secret@${at}`, HTTPS_PROXY: at, NO_PROXY: 'none.example' })

const http = (url: string, ms = timeout): Probe => {
  return { kind: 'http', url, method: 'GET', headers: {}, body: '', redirects: true, tls, timeout: ms, outputMax: 99 }
}
const explain = (Output: string) => causeOf({ CheckID: 'c', Output })

async function run(probe: Probe) {
  const { output } = await runProbe(probe, new AbortController().signal)
  assert.doesNotMatch(output, /secret/)
  return { output, ...explain(output) }
}

test('a proxy that refuses a plain request is named', async () => {
  const { output, cause, remedy } = await run(http('http://shop.example:403/'))
  assert.equal(output, `HTTP GET http://shop.example:403/: 403 Forbidden (via proxy ${at}) Output: by the proxy`)
  assert.equal(cause, `the check's request is refused with HTTP 403 on its way through the proxy ${at}`)
  assert.match(remedy!, /NO_PROXY/)
  for (const status of [401, 407, 502, 503]) {
    assert.match((await run(http(`http://shop.example:${status}/`))).cause!, RegExp(`HTTP ${status} .* proxy ${at}`))
  }
  assert.match((await run(http('http://shop.example:404/'))).cause!, /^the application does not serve/)
  assert.doesNotMatch((await run(http('http://shop.example:200/'))).output, /via proxy/)
})

test('a proxy that refuses a tunnel is named, and no handshake', async () => {
  const target = 'shop.example:403'
  const probes: Probe[] = [tls, null].map((each) => ({ kind: 'grpc', target, tls: each, timeout }))
  for (const probe of [...probes, http(`https://${target}/`)]) {
    const { output, cause } = await run(probe)
    assert.ok(output.includes(`proxyconnect tcp: ${at} did not connect to ${target}: 403 No`), output)
    assert.doesNotMatch(output, /handshake/)
    assert.equal(cause, `the proxy ${at} does not connect the check to the application`)
  }
})

test('a silent proxy is named', async () => {
  const grpc: Probe = { kind: 'grpc', target: 'shop.example:1', tls: null, timeout: 50 }
  for (const probe of [grpc, http('https://shop.example:1/', 50)]) {
    assert.equal((await run(probe)).cause, `the check gets no response in time through the proxy ${at}`)
  }
})

test('a proxy that is down is not taken for the application', async () => {
  await new Promise((done) => proxy.close(done))
  const grpc: Probe = { kind: 'grpc', target: 'shop.example:80', tls: null, timeout }
  for (const probe of [grpc, http('http://shop.example/')]) {
    assert.equal((await run(probe)).cause, `the proxy ${at} does not connect the check to the application`)
  }
})

test('a host name that does not resolve is named by each kind of check', async () => {
  // It is refused without a query.
  const address = '127.0.0.01:80'
  const probes: Probe[] = [
    { kind: 'tcp', address, tls: null, timeout },
    { kind: 'udp', address, timeout },
    { kind: 'h2ping', address, tls, timeout },
  ]
  for (const probe of probes) {
    assert.equal((await run(probe)).cause, "the agent cannot resolve the check's host name 127.0.0.01")
  }
  const ofConsul = explain('Get "http://tls:80/": dial tcp: lookup tls on 127.0.0.53:53: server misbehaving')
  assert.equal(ofConsul.cause, "the agent cannot resolve the check's host name tls")
})

test('a resolver that is silent until the timeout is not taken for a slow application', async () => {
  const expiry = new AbortController()
  const dialled = dialTcp({ host: 'db.service.consul', port: 80 }, timeout, expiry.signal, () => new Promise(() => {}))
  expiry.abort(new Error('context deadline exceeded'))
  const output = describeRequestError(parseUrl('http://db.service.consul/'), await dialled.catch((error) => error))
  assert.equal(output, 'dial tcp: lookup db.service.consul: context deadline exceeded')
  assert.equal(explain(output).cause, "the agent's machine does not resolve the check's host name db.service.consul")
  assert.match(explain(output).remedy!, /consul dns setup/)
})

test('a Docker check without an engine is not taken for a missing command', async () => {
  const cause = 'the agent finds no Docker engine for the check'
  for (const host of [`unix://${import.meta.dirname}/none`, `tcp://${at}`, 'nonsense', 'ssh://x']) {
    process.env.DOCKER_HOST = host
    assert.equal(
      (await run({ kind: 'docker', container: 'c', args: ['x'], timeout, outputMax: 99 })).cause,
      cause,
      host,
    )
  }
  const ofConsul =
    'create exec failed for container c: Post "http://unix/containers/c/exec": dial unix /d.sock: connect:'
  assert.equal(explain(`${ofConsul} no such file or directory`).cause, cause)
  assert.match(explain(`${ofConsul} permission denied`).cause!, /may not open the socket/)
})
