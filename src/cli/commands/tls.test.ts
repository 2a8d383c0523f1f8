/** `consul tls`: the files it creates, their contents, and validation before anything is written. */
import assert from 'node:assert/strict'
import { X509Certificate } from 'node:crypto'
import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, suite, test } from 'node:test'
import { connect, createServer } from 'node:tls'
import { run } from '../canned.suite.ts'

const folder = mkdtempSync(join(tmpdir(), 'consul-tls-'))
process.chdir(folder)
after(() => {
  process.chdir(tmpdir())
  rmSync(folder, { recursive: true })
})

const DAY_MS = 86_400_000
const [CA, CA_KEY] = ['consul-agent-ca.pem', 'consul-agent-ca-key.pem']
const certificate = (name: string) => new X509Certificate(readFileSync(name))
const DAYS_OUT_OF_RANGE = '-days is out of range: the certificate must expire between the years 1950 and 9999'
const validDays = (found: X509Certificate) =>
  Math.round((Date.parse(found.validTo) - Date.parse(found.validFrom)) / DAY_MS)

/** Creates a CA in an otherwise empty directory. */
function createCa(...flags: string[]) {
  for (const name of readdirSync(folder)) rmSync(join(folder, name))
  return run(['tls', 'ca', 'create', ...flags])
}

suite('tls ca create', () => {
  test('only its owner may write the certificate, whatever the umask', async (context) => {
    const before = process.umask(0)
    context.after(() => void process.umask(before))
    await createCa()
    assert.equal(statSync(CA).mode & 0o777, 0o644)
  })

  test('saves a CA and its key, and never overwrites them', async () => {
    const out = `==> Saved ${CA}\n==> Saved ${CA_KEY}\n`
    assert.deepEqual(await createCa(), { code: 0, out, err: '' })
    const created = certificate(CA)
    assert.ok(created.ca && created.verify(created.publicKey))
    assert.equal(created.subject, `CN=Consul Agent CA ${BigInt(`0x${created.serialNumber}`)}`)
    assert.equal(validDays(created), 1825)
    assert.equal(statSync(CA_KEY).mode & 0o777, 0o600)
    const original = readFileSync(CA, 'utf8')
    assert.deepEqual(await run(['tls', 'ca', 'create']), { code: 1, out: '', err: `${CA} already exists.\n` })
    assert.equal(readFileSync(CA, 'utf8'), original)
  })

  test('applies the domain, cluster ID, common name and lifetime', async () => {
    const flags = ['-domain', 'Example', '-cluster-id', 'AB-1', '-common-name', 'Ours, + "all"', '-days', '3']
    await createCa(...flags)
    const created = certificate('Example-agent-ca.pem')
    assert.equal(created.toLegacyObject().subject.CN, 'Ours, + "all"')
    assert.equal(created.subjectAltName, 'URI:spiffe://ab-1.example')
    assert.equal(validDays(created), 3)
  })
})

suite('tls cert create', () => {
  const create = (...flags: string[]) => run(['tls', 'cert', 'create', ...flags])

  test('warns if the CA expires first', async () => {
    await createCa('-days', '30')
    assert.equal((await create('-client', '-days', '29')).err, '')
    const { code, err } = await create('-client')
    assert.equal(code, 0)
    assert.match(err, /^==> WARNING: The CA in consul-agent-ca.pem expires at \S+Z, before this certificate/)
  })

  test('creates certificates that work for mutual TLS', async () => {
    await createCa()
    const created = await create('-server', '-node', 'n1', '-additional-dnsname', 'db.example', '-dc', 'east')
    assert.equal(created.err, '')
    assert.match(
      created.out,
      /^==> WARNING: .*\n==> Saved east-server-consul-0.pem\n==> Saved east-server-consul-0-key.pem\n$/s,
    )
    const server = certificate('east-server-consul-0.pem')
    assert.equal(
      server.subjectAltName,
      'DNS:db.example, DNS:n1.server.east.consul, DNS:server.east.consul, DNS:localhost, IP Address:127.0.0.1',
    )
    await create('-client', '-additional-ipaddress', '10.1.2.3')
    await create('-client')
    const client = certificate('dc1-client-consul-0.pem')
    assert.match(client.subjectAltName ?? '', /^DNS:client\.dc1\.consul, DNS:localhost, IP Address:10\.1\.2\.3, /)
    assert.ok(certificate('dc1-client-consul-1.pem').checkIssued(certificate(CA)))

    const read = (name: string) => ({ cert: readFileSync(`${name}.pem`), key: readFileSync(`${name}-key.pem`) })
    const ca = readFileSync(CA)
    const listener = createServer({ ca, ...read('east-server-consul-0'), requestCert: true }, (socket) =>
      socket.end('in'),
    )
    await new Promise<void>((done) => listener.listen(0, '127.0.0.1', done))
    const { port } = listener.address() as AddressInfo
    const options = { host: '127.0.0.1', port, ca, ...read('dc1-client-consul-0'), servername: 'server.east.consul' }
    const socket = connect(options)
    const received = await new Promise((done, fail) =>
      socket.on('data', (bytes) => done(String(bytes))).on('error', fail),
    )
    listener.close()
    assert.equal(received, 'in')
  })

  test('creates CLI certificates without server names', async () => {
    await createCa()
    assert.match((await create('-cli')).out, /^==> Using .*\n==> Saved dc1-cli-consul-0\.pem\n/)
    assert.equal(certificate('dc1-cli-consul-0.pem').subjectAltName, 'DNS:cli.dc1.consul, DNS:localhost')
    await create('-cli', '-additional-ipaddress', '10.0.0.1', '-additional-dnsname', 'admin.example')
    assert.equal(
      certificate('dc1-cli-consul-1.pem').subjectAltName,
      'DNS:admin.example, DNS:cli.dc1.consul, DNS:localhost, IP Address:10.0.0.1',
    )
  })

  test('accepts CA files with a BOM, CRLF or EC parameters', async () => {
    await createCa()
    writeFileSync('ca.pem', `\ufeff${readFileSync(CA, 'utf8').replaceAll('\n', '\r\n')}`)
    const curve = '-----BEGIN EC PARAMETERS-----\nBggqhkjOPQMBBw==\n-----END EC PARAMETERS-----\n'
    writeFileSync('key.pem', curve + readFileSync(CA_KEY, 'utf8'))
    assert.equal((await create('-client', '-ca', 'ca.pem', '-key', 'key.pem')).err, '')
  })

  const PERMITTED = 'x509: a root or intermediate certificate is not authorized to sign for this name'
  const EXPIRED = /^x509: certificate has expired or is not yet valid: current time .* is after/
  const REFUSED: [string, string[], RegExp | string][] = [
    ['no role', [], 'Please provide either -server, -client, or -cli'],
    ['two roles', ['-server', '-cli'], 'Please provide either -server, -client, or -cli'],
    ['a node name for a client', ['-client', '-node', 'n'], '-node requires -server'],
    ['an invalid IP address', ['-client', '-additional-ipaddress', 'x'], /"x" is not an IP address/],
    ['a missing CA', ['-cli', '-ca', 'no'], 'Error reading CA: open no: no such file or directory'],
    ['a missing key', ['-cli', '-key', 'no'], 'Error reading CA key: open no: no such file or directory'],
    ['a certificate as the key', ['-cli', '-key', CA], 'unknown PEM block type for signing key: CERTIFICATE'],
    ['a key as the certificate', ['-cli', '-ca', CA_KEY], /first PEM-block should be CERTIFICATE type/],
    ["another CA's key", ['-cli', '-key', 'b-agent-ca-key.pem'], /doesn't match parent's PublicKey/],
    ['no days', ['-cli', '-days', '0'], EXPIRED],
    ['negative days', ['-cli', '-days', '-3'], EXPIRED],
    ['an expiry after the year 9999', ['-cli', '-days', '4000000'], DAYS_OUT_OF_RANGE],
    ['an expiry that is no date', ['-cli', '-days', '99999999999'], DAYS_OUT_OF_RANGE],
    ['an expiry before 1950', ['-cli', '-days', '-99999'], DAYS_OUT_OF_RANGE],
    ['an expired CA', ['-cli', '-domain', 'b'], EXPIRED],
    [
      'a name outside the name constraints',
      ['-client', '-additional-dnsname', 'a.b'],
      `${PERMITTED}: DNS name "a.b" is not permitted by any constraint`,
    ],
  ]
  test('rejects invalid requests and writes nothing', async (t) => {
    await createCa('-name-constraint')
    await run(['tls', 'ca', 'create', '-domain', 'b', '-days', '-1'])
    const before = readdirSync(folder)
    for (const [what, flags, message] of REFUSED) {
      await t.test(what, async () => {
        const { code, err } = await create(...flags)
        assert.equal(code, 1)
        if (typeof message === 'string') assert.equal(err, `${message}\n`)
        else assert.match(err, message)
        assert.deepEqual(readdirSync(folder), before)
      })
    }
  })
})
