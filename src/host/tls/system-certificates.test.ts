/** The trusted CAs on macOS and Windows, whose store is imitated. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { test } from 'node:test'
import tls from 'node:tls'
import { systemCertificates } from './system-certificates.ts'

test('a local CA adds to the public roots, and SSL_CERT_FILE replaces both', async (t) => {
  t.mock.method(tls, 'getCACertificates', (kind: string) => (kind === 'system' ? ['local'] : ['public']))
  assert.deepEqual(await systemCertificates({}, true), ['local', 'public'])
  const env = { SSL_CERT_FILE: join(import.meta.dirname, '../testdata/tls/authority.pem'), SSL_CERT_DIR: '/none' }
  assert.match((await systemCertificates(env, true)).join(), /^-----BEGIN CERTIFICATE-----[^,]+$/)
})
