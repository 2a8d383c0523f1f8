/** Certificates and keys that a configuration names: what is wrong with them is told with the file, before anybody connects. */
import assert from 'node:assert/strict'
import { createPrivateKey, X509Certificate } from 'node:crypto'
import { before, suite, test } from 'node:test'
import {
  type Authority,
  makeAuthority,
  type Pair,
  selfSigned,
  serverNames,
} from '../../../test/support/certificates.ts'
import { diskOf } from './build.testing.ts'
import { loadConfig } from './build.ts'
import type { ConfigDisk } from './files.ts'

suite('config: certificates', () => {
  let authority: Authority
  let server: Pair
  before(async () => {
    authority = await makeAuthority()
    server = await authority.issue(serverNames())
  })

  const paths = { ca_file: 'ca.pem', cert_file: 'cert.pem', key_file: 'key.pem' }

  function outcome(files: Record<string, string>, tls: object = { defaults: paths }, disk = diskOf(files)) {
    const given = { args: ['-dev'], hostname: 'h', interfaces: [], disk, settings: { tls, ports: { grpc: -1 } } }
    try {
      const { config, warnings, paths } = loadConfig(given)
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

  test('good ones are taken without a word, and watched', () => {
    const { config, paths: watched, text } = outcome(good())
    assert.equal(text, '')
    const { ca, cert, key } = config!.tls.internalRpc.terms
    assert.deepEqual([ca, cert], [[authority.cert], server.cert])
    assert.match(key, /PRIVATE KEY/)
    assert.deepEqual(watched, ['ca.pem', 'cert.pem', 'key.pem'])
  })

  test('Windows line ends, a byte-order mark and words between do no harm', () => {
    const windows = Object.fromEntries(
      Object.entries(good()).map(([name, text]) => [name, `Bag Attributes\r\n${text.replaceAll('\n', '\r\n')}`]),
    )
    const { config, text } = outcome(windows)
    assert.equal(text, '')
    assert.equal(config!.tls.https.terms.cert, server.cert)
  })

  test('what cannot be used is refused, with its file and the cause', async () => {
    const other = await authority.issue(serverNames())
    const intermediate = await authority.intermediate('between')
    const der = (pem: string) => new X509Certificate(pem).raw.toString('latin1').replaceAll(/[\x80-\xff]/g, '\udc80')
    const encrypted = createPrivateKey(server.key)
      .export({ type: 'pkcs8', format: 'pem', cipher: 'aes-256-cbc', passphrase: 'x' })
      .toString()
    const weak = await authority.issue({ ...serverNames(), key: 'weak' })
    const cases: [Record<string, string>, RegExp][] = [
      [{ 'cert.pem': weak.cert, 'key.pem': weak.key }, /^\* cert\.pem: no connection can be secured with it: .*small$/],
      [{ 'key.pem': other.key }, /^\* key\.pem: this is not the key of the certificate in cert\.pem$/],
      [{ 'key.pem': encrypted }, /^\* key\.pem: the key is encrypted/],
      [{ 'key.pem': server.cert }, /^\* key\.pem: there is no private key in it, but only certificates$/],
      [{ 'cert.pem': server.key }, /^\* cert\.pem: there is no certificate in it, but only a private key$/],
      [{ 'cert.pem': der(server.cert) }, /^\* cert\.pem: it is in DER/],
      [{ 'ca.pem': 'nothing' }, /^\* ca\.pem: there is no certificate in it$/],
      [{ 'cert.pem': authority.cert + server.cert }, /^\* cert\.pem: its own certificate must come first.* number 2$/],
      [{ 'cert.pem': server.cert.replace(/^M.{20}/m, 'MIIB') }, /^\* cert\.pem: certificate 1 in it is damaged$/],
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
    // It is no fault in itself that other certificates stand between.
    const between = await intermediate.issue(serverNames())
    const chained = { ...good(), 'cert.pem': between.cert + intermediate.cert, 'key.pem': between.key }
    assert.equal(outcome(chained).text, '')
  })

  test('what others will refuse is warned of', async () => {
    const expired = await authority.issue({ ...serverNames(), fromDays: -9, untilDays: -2 })
    const early = await authority.issue({ ...serverNames(), fromDays: 2 })
    const alone = await selfSigned(serverNames())
    const old = await makeAuthority('old', { fromDays: -9, untilDays: -2 })
    const first = await authority.intermediate('first')
    const second = await first.intermediate('second')
    const deep = await second.issue(serverNames())
    const pair = ({ cert, key }: Pair) => ({ 'cert.pem': cert, 'key.pem': key })
    const cases: [Record<string, string>, RegExp][] = [
      [pair(expired), /^cert\.pem: the certificate has expired on \d{4}-\d\d-\d\d: others refuse it$/],
      [pair(early), /^cert\.pem: the certificate holds only from \d{4}-\d\d-\d\d on/],
      [pair(alone), /^cert\.pem: the certificate does not verify against ca\.pem: .*unknown authority/],
      [{ 'ca.pem': authority.cert + old.cert }, /^ca\.pem: an authority in it has expired/],
      [pair({ cert: deep.cert + first.cert, key: deep.key }), /^cert\.pem: the certificate does not verify/],
    ]
    for (const [files, expected] of cases) {
      const { config, text } = outcome({ ...good(), ...files })
      assert.match(text, expected)
      assert.ok(config)
    }
  })

  test('a server that checks names must have the right one itself', async () => {
    const other = await authority.issue({ names: ['web.example.com'] })
    const tls = { defaults: paths, internal_rpc: { verify_server_hostname: true } }
    const { text } = outcome({ ...good(), 'cert.pem': other.cert, 'key.pem': other.key }, tls)
    assert.equal(
      text,
      'cert.pem: the certificate is not for server.dc1.consul, and agents with verify_server_hostname refuse this server',
    )
    assert.equal(outcome(good(), tls).text, '')
  })

  test('authorities may fill a folder', async () => {
    const second = await makeAuthority('second')
    const files = { 'cas/a.pem': authority.cert, 'cas/more/b.pem': second.cert }
    const { config, text } = outcome(files, { defaults: { ca_path: 'cas' } })
    assert.equal(text, '')
    assert.deepEqual(config!.tls.internalRpc.terms.ca, [authority.cert, second.cert])
    assert.equal(outcome({}, { defaults: { ca_path: 'cas' } }).text, '* cas: no such folder')
  })

  test('what is to be verified needs authorities and a certificate', () => {
    const cases: [object, string][] = [
      [{ defaults: { verify_incoming: true } }, '* tls.defaults.verify_incoming needs authorities: set ca_file'],
      [
        { https: { verify_incoming: true, ca_file: 'ca.pem' } },
        '* tls.https.verify_incoming needs a certificate: set cert_file and key_file',
      ],
      [{ defaults: { verify_outgoing: true } }, '* tls.defaults.verify_outgoing needs authorities: set ca_file'],
      [
        { internal_rpc: { verify_server_hostname: true } },
        '* tls.internal_rpc.verify_server_hostname needs authorities: set ca_file',
      ],
    ]
    for (const [tls, expected] of cases) assert.equal(outcome(good(), tls).text, expected)
  })

  test('each kind of connection has its own, or that of all', () => {
    const tls = {
      defaults: { ...paths, verify_outgoing: true, tls_min_version: 'TLSv1_1', tls_cipher_suites: AES },
      https: { tls_min_version: 'TLSv1_3', verify_incoming: true },
      internal_rpc: { verify_server_hostname: true },
    }
    const { internalRpc, https } = outcome(good(), tls).config!.tls
    assert.equal(internalRpc.terms.minVersion, 'TLSv1.1')
    assert.deepEqual(internalRpc.terms.ciphers, [AES])
    assert.deepEqual(
      [internalRpc.verifyIncoming, internalRpc.verifyOutgoing, internalRpc.advertised],
      [false, true, true],
    )
    assert.equal(https.terms.minVersion, 'TLSv1.3')
    assert.deepEqual(https.terms.ciphers, [])
    assert.equal(https.verifyIncoming, true)
  })
})

const AES = 'TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256'
