import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Conn } from '../../host/host.ts'
import type { SecureConn } from '../../host/tls/secure-conn.ts'
import type { RuntimeConfig } from '../config/runtime.ts'
import { serverPeers } from './server-peers.ts'

const SERVER_CERTIFICATE = {} as SecureConn
const CLIENT_CERTIFICATE = {} as SecureConn
const MEMBERS = [
  { addr: '10.0.0.1', tags: { role: 'consul' } },
  { addr: '10.0.0.2', tags: { role: 'node' } },
]

function isServer(verifies: boolean, host: string, secured?: SecureConn): boolean {
  const config = { tls: { internalRpc: { verifyIncoming: verifies, verifyServerHostname: verifies } } } as RuntimeConfig
  const tls = { isServer: (conn: SecureConn) => conn === SERVER_CERTIFICATE }
  return serverPeers(config, tls, () => MEMBERS)({ remote: { host, port: 1 } } as Conn, secured)
}

test('where certificates are verified, only they identify a server', () => {
  assert.equal(isServer(true, '10.0.0.9', SERVER_CERTIFICATE), true)
  assert.equal(isServer(true, '10.0.0.1', CLIENT_CERTIFICATE), false)
})

test("otherwise a server's gossip address does", () => {
  const found = ['10.0.0.1', '10.0.0.2', '10.0.0.9'].map((host) => isServer(false, host))
  assert.deepEqual(found, [true, false, false])
})
