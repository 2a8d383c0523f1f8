/**
 * Certificate verification of TLS probes, with real handshakes and every kind of invalid certificate. The expected
 * messages were recorded from Consul 1.16.4 with the same certificates (testdata/tls, valid until 2126). A process
 * reads the system's CAs only once, so each trust configuration runs in its own process.
 */

import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { createSecureServer, type Http2SecureServer, type ServerHttp2Stream } from 'node:http2'
import { createServer as createHttps, type Server } from 'node:https'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { after, before, suite, test } from 'node:test'
import { promisify } from 'node:util'
import type { Probe, ProbeResult } from '../../model/catalog/check-settings.ts'
import { runProbe } from '../probes/probes.ts'
import { systemCertificates } from './system-certificates.ts'

const FOLDER = resolve(import.meta.dirname, '../testdata/tls')
const AUTHORITY = join(FOLDER, 'authority.pem')
const CERTIFICATES = ['good', 'other-names', 'common-name', 'expired', 'not-yet', 'self', 'self-other-name'] as const
type Certificate = (typeof CERTIFICATES)[number]
/** Long enough for dozens of concurrent handshakes on a busy machine. */
const LONG_TIMEOUT_MS = 120_000

/** Runs the probes given as its argument and prints their results. */
const PROGRAM = `
  const { ${runProbe.name}: runProbe } = await import(${JSON.stringify(new URL('../probes/probes.ts', import.meta.url).href)})
  const never = new AbortController().signal
  const results = await Promise.all(JSON.parse(process.argv[1]).map((probe) => runProbe(probe, never)))
  console.log(JSON.stringify(results))`

async function runProbes(probes: Probe[], env: NodeJS.ProcessEnv): Promise<ProbeResult[]> {
  const args = ['--input-type=module', '--eval', PROGRAM, JSON.stringify(probes)]
  const { stdout } = await promisify(execFile)(process.execPath, args, { env: { ...process.env, ...env } })
  return JSON.parse(stdout) as ProbeResult[]
}

suite('probes over TLS', () => {
  const empty = mkdtempSync(join(tmpdir(), 'proconsul-tls-'))
  const servers: (Server | Http2SecureServer)[] = []
  const ports = new Map<string, number>()
  before(async () => {
    for (const name of CERTIFICATES) {
      const pem = readFileSync(join(FOLDER, `${name}.pem`))
      const http = createHttps({ key: pem, cert: pem }, (_, response) => response.end('fine'))
      const http2 = createSecureServer({ key: pem, cert: pem })
      http2.on('stream', (stream: ServerHttp2Stream) => {
        stream.on('error', () => {})
        stream.respond({ 'content-type': 'application/grpc' }, { waitForTrailers: true })
        stream.on('wantTrailers', () => stream.sendTrailers({ 'grpc-status': '0' }))
        stream.end(Uint8Array.of(0, 0, 0, 0, 2, 8, 1))
      })
      http2.on('sessionError', () => {})
      for (const server of [http, http2]) await new Promise<void>((done) => server.listen(0, '127.0.0.1', done))
      servers.push(http, http2)
      ports.set(`http ${name}`, (http.address() as AddressInfo).port)
      ports.set(`http2 ${name}`, (http2.address() as AddressInfo).port)
    }
  })
  after(() => {
    for (const server of servers) server.close()
    rmSync(empty, { recursive: true })
  })

  test("an HTTP check reports the server's TLS alert as Go does", async (t) => {
    const pem = readFileSync(join(FOLDER, 'good.pem'))
    const server = createHttps({ key: pem, cert: pem, requestCert: true, rejectUnauthorized: true })
    await new Promise<void>((done) => server.listen(0, '127.0.0.1', done))
    t.after(() => server.close())
    const url = `https://127.0.0.1:${(server.address() as AddressInfo).port}/`
    const [probe] = probes('127.0.0.1', 'good', { skipVerify: true })
    assert.deepEqual(await runProbe({ ...probe, url } as Probe, new AbortController().signal), {
      status: 'critical',
      output: `Get "${url}": remote error: tls: certificate required`,
    })
  })

  const url = (host: string, name: Certificate) => `https://${host}:${ports.get(`http ${name}`)}/`
  const at = (host: string, name: Certificate) => `${host}:${ports.get(`http2 ${name}`)}`

  /** One probe of each kind. */
  function probes(
    host: string,
    name: Certificate,
    overrides: { skipVerify?: boolean; serverName?: string } = {},
  ): Probe[] {
    const tls = { skipVerify: false, serverName: '', ...overrides }
    const http = { method: 'GET', headers: {}, body: '', redirects: true, outputMax: 4096 }
    return [
      { kind: 'http', url: url(host, name), ...http, tls, timeout: LONG_TIMEOUT_MS },
      { kind: 'grpc', target: at(host, name), tls, timeout: LONG_TIMEOUT_MS },
      { kind: 'h2ping', address: at(host, name), tls, timeout: LONG_TIMEOUT_MS },
      { kind: 'tcp', address: at(host, name), tls, timeout: LONG_TIMEOUT_MS },
    ]
  }

  function passing(host: string, name: Certificate): ProbeResult[] {
    return [
      { status: 'passing', output: `HTTP GET ${url(host, name)}: 200 OK Output: fine` },
      { status: 'passing', output: `gRPC check ${at(host, name)}: success` },
      { status: 'passing', output: 'HTTP2 ping was successful' },
      { status: 'passing', output: `TCP+TLS connect ${at(host, name)}: Success` },
    ]
  }

  function refused(host: string, name: Certificate, reason: string): ProbeResult[] {
    const handshake = `transport: authentication handshake failed: tls: failed to verify certificate: x509: ${reason}`
    return [
      { status: 'critical', output: `Get "${url(host, name)}": tls: failed to verify certificate: x509: ${reason}` },
      {
        status: 'critical',
        output: `rpc error: code = Unavailable desc = connection error: desc = "${handshake}"`,
      },
      {
        status: 'critical',
        output: `Failed to dial to ${at(host, name)}: tls: failed to verify certificate: x509: ${reason}`,
      },
      { status: 'critical', output: `tls: failed to verify certificate: x509: ${reason}` },
    ]
  }

  /** Masks the current time in the output. */
  const maskTime = (results: ProbeResult[]) =>
    results.map(({ status, output }) => ({ status, output: output.replace(/(current time )\S+/, '$1T') }))

  const UNKNOWN = 'certificate signed by unknown authority'

  test('certificates from an untrusted CA are rejected unless verification is skipped', async () => {
    const env = { SSL_CERT_FILE: join(FOLDER, 'other-names.pem'), SSL_CERT_DIR: empty }
    const cases = [
      ...probes('127.0.0.1', 'good'),
      ...probes('localhost', 'self'),
      ...probes('localhost', 'self', { skipVerify: true }),
      ...probes('127.0.0.1', 'expired', { skipVerify: true }),
      ...probes('127.0.0.1', 'other-names', { skipVerify: true, serverName: 'nobody.example' }),
    ]
    assert.deepEqual(await runProbes(cases, env), [
      ...refused('127.0.0.1', 'good', UNKNOWN),
      ...refused('localhost', 'self', UNKNOWN),
      ...passing('localhost', 'self'),
      ...passing('127.0.0.1', 'expired'),
      ...passing('127.0.0.1', 'other-names'),
    ])
  })

  test('certificates from the CA in SSL_CERT_FILE are accepted for their names and validity period', async () => {
    const env = { SSL_CERT_FILE: AUTHORITY, SSL_CERT_DIR: empty }
    const name = (serverName: string) => ({ serverName })
    const cases = [
      ...probes('127.0.0.1', 'good'),
      ...probes('localhost', 'good'),
      ...probes('127.0.0.1', 'good', name('web.example')),
      ...probes('127.0.0.1', 'good', name('x.example')),
      ...probes('127.0.0.1', 'other-names'),
      ...probes('localhost', 'other-names'),
      ...probes('127.0.0.1', 'common-name'),
      ...probes('localhost', 'common-name'),
      ...probes('127.0.0.1', 'expired'),
      ...probes('127.0.0.1', 'not-yet'),
      ...probes('127.0.0.1', 'self'),
      // Names are checked before the signature.
      ...probes('127.0.0.1', 'self-other-name'),
    ]
    const legacy = 'certificate relies on legacy Common Name field, use SANs instead'
    const time = 'certificate has expired or is not yet valid: current time T is'
    assert.deepEqual(maskTime(await runProbes(cases, env)), [
      ...passing('127.0.0.1', 'good'),
      ...passing('localhost', 'good'),
      ...passing('127.0.0.1', 'good'),
      ...refused('127.0.0.1', 'good', 'certificate is valid for localhost, web.example, not x.example'),
      ...refused('127.0.0.1', 'other-names', 'certificate is valid for 10.0.0.1, not 127.0.0.1'),
      ...refused('localhost', 'other-names', 'certificate is valid for other.example, not localhost'),
      ...refused('127.0.0.1', 'common-name', legacy),
      ...refused(
        ...(['localhost', 'common-name'] as const),
        'certificate is not valid for any names, but wanted to match localhost',
      ),
      ...refused('127.0.0.1', 'expired', `${time} after 2020-02-01T00:00:00Z`),
      ...refused('127.0.0.1', 'not-yet', `${time} before 2099-01-01T00:00:00Z`),
      ...refused('127.0.0.1', 'self', UNKNOWN),
      ...refused(
        ...(['127.0.0.1', 'self-other-name'] as const),
        "cannot validate certificate for 127.0.0.1 because it doesn't contain any IP SANs",
      ),
    ])
  })

  test('skipping verification also allows legacy signature algorithms', async (t) => {
    const pem = readFileSync(join(FOLDER, 'good.pem'))
    const old = { maxVersion: 'TLSv1.2', sigalgs: 'RSA+SHA1:ECDSA+SHA1', ciphers: 'DEFAULT@SECLEVEL=0' } as const
    const server = createHttps({ key: pem, cert: pem, ...old }, (_, response) => response.end('fine'))
    await new Promise<void>((done) => server.listen(0, '127.0.0.1', done))
    t.after(() => server.close())
    const address = `127.0.0.1:${(server.address() as AddressInfo).port}`
    const tls = { skipVerify: true, serverName: '' }
    const [{ status }] = (await runProbes([{ kind: 'tcp', address, tls, timeout: LONG_TIMEOUT_MS }], {})) as [
      ProbeResult,
    ]
    assert.equal(status, 'passing')
  })

  test('a TLS alert from the peer is reported', async () => {
    const tls = { skipVerify: true, serverName: '' }
    const target = `127.0.0.1:${ports.get('http good')}`
    const [{ output }] = (await runProbes([{ kind: 'grpc', target, tls, timeout: LONG_TIMEOUT_MS }], {})) as [
      ProbeResult,
    ]
    assert.match(output, /"transport: authentication handshake failed: remote error: tls: no application protocol"$/)
  })

  test('files without a valid certificate are ignored', async () => {
    const folder = join(empty, 'folder')
    mkdirSync(folder)
    writeFileSync(join(folder, 'broken.pem'), '-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n')
    writeFileSync(join(folder, 'readme'), 'nothing')
    writeFileSync(join(folder, 'ours.pem'), readFileSync(AUTHORITY))
    const env = { SSL_CERT_FILE: join(empty, 'nowhere'), SSL_CERT_DIR: folder }
    assert.deepEqual(await runProbes(probes('127.0.0.1', 'good'), env), passing('127.0.0.1', 'good'))
  })
})

test('system certificates are deduplicated across files and directories, and hash links are skipped', async (t) => {
  if (process.platform === 'darwin' || process.platform === 'win32') return t.skip('the list is the key chain')
  const folder = mkdtempSync(join(tmpdir(), 'proconsul-certificates-'))
  t.after(() => rmSync(folder, { recursive: true }))
  const [caPem, other] = [AUTHORITY, join(FOLDER, 'self.pem')].map((path) => readFileSync(path, 'utf8'))
  writeFileSync(join(folder, 'both.pem'), caPem! + other!)
  writeFileSync(join(folder, 'again.pem'), caPem!.replaceAll('\n', '\r\n'))
  symlinkSync('again.pem', join(folder, '0123abcd.0'))
  const found = await systemCertificates({ SSL_CERT_FILE: AUTHORITY, SSL_CERT_DIR: `${folder}:${folder}/nowhere` })
  assert.deepEqual(found, [caPem!.trim(), /-----BEGIN CERT.*?END CERTIFICATE-----/s.exec(other!)![0]])
  assert.deepEqual(await systemCertificates({ SSL_CERT_FILE: `${folder}/nowhere`, SSL_CERT_DIR: '/nowhere' }), [])
})
