/** Configured certificates and keys: problems are reported with their file name, before any connection is made. */
import assert from 'node:assert/strict'
import { createPrivateKey, X509Certificate } from 'node:crypto'
import { before, suite, test } from 'node:test'
import { makeTestCa, type Pair, selfSigned, serverNames, type TestCa } from '../../../../test/support/certificates.ts'
import { diskOf } from '../build.testing.ts'
import { loadConfig } from '../build.ts'
import type { ConfigDisk } from '../input/files.ts'

suite('config: certificates', () => {
  let authority: TestCa
  let server: Pair
  before(async () => {
    authority = await makeTestCa()
    server = await authority.issue(serverNames())
  })

  const paths = { ca_file: 'ca.pem', cert_file: 'cert.pem', key_file: 'key.pem' }

  function outcome(files: Record<string, string>, tls: object = { defaults: paths }, disk = diskOf(files)) {
    const sources = { args: ['-dev'], hostname: 'h', interfaces: [], disk, settings: { tls, ports: { grpc: -1 } } }
    try {
      const { config, warnings, paths } = loadConfig(sources)
      return {
        config,
        paths,
        text: warnings.filter((text) => text.includes('.pem') || text.includes('tls.')).join('\n'),
      }
    } catch (error) {
      return { text: (error as Error).message.replace(/^\d errors? occurred:\n/, '').trim() }
    }
  }
  const good = () => ({ 'ca.pem': authority.cert, 'cert.pem': server.cert, 'key.pem': server.key })

  test('valid files load without warnings, and are watched', () => {
    const { config, paths: watched, text } = outcome(good())
    assert.equal(text, '')
    const { ca, cert, key } = config!.tls.internalRpc.options
    assert.deepEqual([ca, cert], [[authority.cert], server.cert])
    assert.match(key, /PRIVATE KEY/)
    assert.deepEqual(watched, ['ca.pem', 'cert.pem', 'key.pem'])
  })

  test('CRLF line endings and text before the PEM block are accepted', () => {
    const windows = Object.fromEntries(
      Object.entries(good()).map(([name, text]) => [name, `Bag Attributes\r\n${text.replaceAll('\n', '\r\n')}`]),
    )
    const { config, text } = outcome(windows)
    assert.equal(text, '')
    assert.equal(config!.tls.https.options.cert, server.cert)
  })

  test('unusable files are rejected with their name and the cause', async () => {
    const other = await authority.issue(serverNames())
    const intermediate = await authority.intermediate('between')
    const der = (pem: string) => new X509Certificate(pem).raw.toString('latin1').replaceAll(/[\x80-\xff]/g, '\udc80')
    const encrypted = createPrivateKey(server.key)
      .export({ type: 'pkcs8', format: 'pem', cipher: 'aes-256-cbc', passphrase: 'x' })
      .toString()
    const weak = await authority.issue({ ...serverNames(), key: 'weak' })
    const cases: [Record<string, string>, RegExp][] = [
      [{ 'cert.pem': weak.cert, 'key.pem': weak.key }, /^\* cert\.pem: cannot be used for TLS: .*small$/],
      [{ 'key.pem': other.key }, /^\* key\.pem: the key does not match the certificate in cert\.pem$/],
      [{ 'key.pem': encrypted }, /^\* key\.pem: the key is encrypted/],
      [{ 'key.pem': server.cert }, /^\* key\.pem: no private key found, only certificates$/],
      [{ 'cert.pem': server.key }, /^\* cert\.pem: no certificate found, only a private key$/],
      [{ 'cert.pem': der(server.cert) }, /^\* cert\.pem: the file is DER-encoded/],
      [{ 'ca.pem': 'nothing' }, /^\* ca\.pem: no certificate found$/],
      [
        { 'cert.pem': authority.cert + server.cert },
        /^\* cert\.pem: the certificate for the key must come first.* number 2$/,
      ],
      [{ 'cert.pem': server.cert.replace(/^M.{20}/m, 'MIIB') }, /^\* cert\.pem: failed to parse certificate 1$/],
    ]
    for (const [files, expected] of cases) assert.match(outcome({ ...good(), ...files }).text, expected)
    const { 'ca.pem': _, ...without } = good()
    assert.equal(outcome(without).text, '* ca.pem: no such file')
    const closed: ConfigDisk = {
      ...diskOf(good()),
      read: () => {
        throw Object.assign(new Error('EACCES: permission denied, open'), { errno: -13 })
      },
    }
    assert.match(
      outcome({}, { defaults: { ca_file: 'ca.pem' } }, closed).text,
      /^\* ca\.pem: cannot be read: permission/,
    )
    // A chain with intermediates is fine.
    const chainedPair = await intermediate.issue(serverNames())
    const chained = { ...good(), 'cert.pem': chainedPair.cert + intermediate.cert, 'key.pem': chainedPair.key }
    assert.equal(outcome(chained).text, '')
  })

  test('certificates that peers would reject cause a warning', async () => {
    const expired = await authority.issue({ ...serverNames(), fromDays: -9, untilDays: -2 })
    const early = await authority.issue({ ...serverNames(), fromDays: 2 })
    const alone = await selfSigned(serverNames())
    const old = await makeTestCa('old', { fromDays: -9, untilDays: -2 })
    const first = await authority.intermediate('first')
    const second = await first.intermediate('second')
    const deep = await second.issue(serverNames())
    const pair = ({ cert, key }: Pair) => ({ 'cert.pem': cert, 'key.pem': key })
    const cases: [Record<string, string>, RegExp][] = [
      [pair(expired), /^cert\.pem: the certificate expired on \d{4}-\d\d-\d\d: peers will reject it$/],
      [pair(early), /^cert\.pem: the certificate is not valid before \d{4}-\d\d-\d\d/],
      [pair(alone), /^cert\.pem: the certificate does not verify against ca\.pem: .*unknown authority/],
      [{ 'ca.pem': old.cert }, /^ca\.pem: a CA certificate expired/],
      [{ 'ca.pem': authority.cert + old.cert }, /^$/],
      [{ 'ca.pem': authority.cert + old.cert, ...pair(await old.issue(serverNames())) }, /does not verify .* expired/],
      [pair({ cert: deep.cert + first.cert, key: deep.key }), /^cert\.pem: the certificate does not verify/],
    ]
    for (const [files, expected] of cases) {
      const { config, text } = outcome({ ...good(), ...files })
      assert.match(text, expected)
      assert.ok(config)
    }
  })

  test('with verify_server_hostname, a server warns if its own certificate lacks the server name', async () => {
    const other = await authority.issue({ names: ['web.example.com'] })
    const tls = { defaults: paths, internal_rpc: { verify_server_hostname: true } }
    const { text } = outcome({ ...good(), 'cert.pem': other.cert, 'key.pem': other.key }, tls)
    assert.equal(
      text,
      'cert.pem: the certificate is not valid for server.dc1.consul, so agents with verify_server_hostname will reject this server',
    )
    assert.equal(outcome(good(), tls).text, '')
  })

  test('ca_path loads a directory recursively', async () => {
    const second = await makeTestCa('second')
    const files = { 'cas/a.pem': authority.cert, 'cas/more/b.pem': second.cert }
    const { config, text } = outcome(files, { defaults: { ca_path: 'cas' } })
    assert.equal(text, '')
    assert.deepEqual(config!.tls.internalRpc.options.ca, [authority.cert, second.cert])
    assert.equal(outcome({}, { defaults: { ca_path: 'cas' } }).text, '* cas: no such directory')
  })

  test('verification requires a CA and a certificate', () => {
    const cases: [object, string][] = [
      [{ defaults: { verify_incoming: true } }, '* tls.defaults.verify_incoming requires a CA: set ca_file'],
      [
        { https: { verify_incoming: true, ca_file: 'ca.pem' } },
        '* tls.https.verify_incoming requires a certificate: set cert_file and key_file',
      ],
      [{ defaults: { verify_outgoing: true } }, '* tls.defaults.verify_outgoing requires a CA: set ca_file'],
      [
        { internal_rpc: { verify_server_hostname: true } },
        '* tls.internal_rpc.verify_server_hostname requires a CA: set ca_file',
      ],
    ]
    for (const [tls, expected] of cases) assert.equal(outcome(good(), tls).text, expected)
  })

  test('each protocol uses its own TLS settings, or the defaults', () => {
    const tls = {
      defaults: { ...paths, verify_outgoing: true, tls_min_version: 'TLSv1_1', tls_cipher_suites: AES },
      https: { tls_min_version: 'TLSv1_3', verify_incoming: true },
      internal_rpc: { verify_server_hostname: true },
    }
    const { internalRpc, https } = outcome(good(), tls).config!.tls
    assert.equal(internalRpc.options.minVersion, 'TLSv1.1')
    assert.deepEqual(internalRpc.options.ciphers, [AES])
    assert.deepEqual(
      [internalRpc.verifyIncoming, internalRpc.verifyOutgoing, internalRpc.advertised],
      [false, true, true],
    )
    assert.equal(https.options.minVersion, 'TLSv1.3')
    assert.deepEqual(https.options.ciphers, [])
    assert.equal(https.verifyIncoming, true)
  })
})

const AES = 'TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256'
