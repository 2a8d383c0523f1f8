/** `consul tls`: the files that it makes, what stands in them, and what is refused before anything is written. */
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
const lifeOf = (found: X509Certificate) =>
  Math.round((Date.parse(found.validTo) - Date.parse(found.validFrom)) / DAY_MS)

/** An authority in a folder that is otherwise empty. */
function authority(...flags: string[]) {
  for (const name of readdirSync(folder)) rmSync(join(folder, name))
  return run(['tls', 'ca', 'create', ...flags])
}

suite('tls ca create', () => {
  test('saves an authority and its key, and never writes over one', async () => {
    const out = `==> Saved ${CA}\n==> Saved ${CA_KEY}\n`
    assert.deepEqual(await authority(), { code: 0, out, err: '' })
    const made = certificate(CA)
    assert.ok(made.ca && made.verify(made.publicKey))
    assert.equal(made.subject, `CN=Consul Agent CA ${BigInt(`0x${made.serialNumber}`)}`)
    assert.equal(lifeOf(made), 1825)
    assert.equal(statSync(CA_KEY).mode & 0o777, 0o600)
    const kept = readFileSync(CA, 'utf8')
    assert.deepEqual(await run(['tls', 'ca', 'create']), { code: 1, out: '', err: `${CA} already exists.\n` })
    assert.equal(readFileSync(CA, 'utf8'), kept)
  })

  test('names it as it is told', async () => {
    const flags = ['-domain', 'Example', '-cluster-id', 'AB-1', '-common-name', 'Ours, + "all"', '-days', '3']
    await authority(...flags)
    const made = certificate('Example-agent-ca.pem')
    assert.equal(made.toLegacyObject().subject.CN, 'Ours, + "all"')
    assert.equal(made.subjectAltName, 'URI:spiffe://ab-1.example')
    assert.equal(lifeOf(made), 3)
  })
})

suite('tls cert create', () => {
  const create = (...flags: string[]) => run(['tls', 'cert', 'create', ...flags])

  test('makes certificates that agents know each other by', async () => {
    await authority()
    const made = await create('-server', '-node', 'n1', '-additional-dnsname', 'db.example', '-dc', 'east')
    assert.equal(made.err, '')
    assert.match(
      made.out,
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
    const asked = { host: '127.0.0.1', port, ca, ...read('dc1-client-consul-0'), servername: 'server.east.consul' }
    const socket = connect(asked)
    const said = await new Promise((done, fail) => socket.on('data', (bytes) => done(String(bytes))).on('error', fail))
    listener.close()
    assert.equal(said, 'in')
  })

  test('makes some for the command line, which no server can use', async () => {
    await authority()
    assert.match((await create('-cli')).out, /^==> Using .*\n==> Saved dc1-cli-consul-0\.pem\n/)
    assert.equal(certificate('dc1-cli-consul-0.pem').subjectAltName, 'DNS:cli.dc1.consul, DNS:localhost')
    await create('-cli', '-additional-ipaddress', '10.0.0.1', '-additional-dnsname', 'admin.example')
    assert.equal(
      certificate('dc1-cli-consul-1.pem').subjectAltName,
      'DNS:admin.example, DNS:cli.dc1.consul, DNS:localhost, IP Address:10.0.0.1',
    )
  })

  test('signs with an authority as editors and OpenSSL save it', async () => {
    await authority()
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
    ['what is no address', ['-client', '-additional-ipaddress', 'x'], /"x" is not an IP address/],
    ['an authority that is not there', ['-cli', '-ca', 'no'], 'Error reading CA: open no: no such file or directory'],
    ['a key that is not there', ['-cli', '-key', 'no'], 'Error reading CA key: open no: no such file or directory'],
    ['a certificate for a key', ['-cli', '-key', CA], 'unknown PEM block type for signing key: CERTIFICATE'],
    ['a key for a certificate', ['-cli', '-ca', CA_KEY], /first PEM-block should be CERTIFICATE type/],
    ["another authority's key", ['-cli', '-key', 'b-agent-ca-key.pem'], /doesn't match parent's PublicKey/],
    ['no days', ['-cli', '-days', '0'], EXPIRED],
    ['days that are over', ['-cli', '-days', '-3'], EXPIRED],
    ['an authority that has expired', ['-cli', '-domain', 'b'], EXPIRED],
    [
      'a name that the authority may not sign for',
      ['-client', '-additional-dnsname', 'a.b'],
      `${PERMITTED}: DNS name "a.b" is not permitted by any constraint`,
    ],
  ]
  test('refuses what nobody would believe, and writes nothing', async (t) => {
    await authority('-name-constraint')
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
