/**
 * A Consul server that saves a snapshot reads nothing after the request. If more arrives, even TLS's close_notify, its
 * close resets the connection. That discards the end of the archive, and makes a mesh gateway drop the whole response.
 */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { join } from 'node:path'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import type { RpcTunnel } from '../../../src/agent/network/rpc/protocols.ts'
import { requestSnapshot } from '../../../src/agent/network/rpc/snapshot-stream.ts'
import { makeLog } from '../../../src/base/logging/log.ts'
import { nodeHost } from '../../../src/host/node.ts'
import { secureDialer } from '../../../src/host/tls/secure-conn.ts'
import { noArchive } from '../../../src/model/cluster/snapshot.ts'
import { makeTestCa, serverNames, writeAll } from '../../support/certificates.ts'
import { MANAGEMENT, missing, secured } from '../../support/secured.ts'

const VALUES = 8
const VALUE_BYTES = 500_000
/** The pause after each chunk, which keeps the archive waiting in the server's socket. */
const READ_MS = 10

for (const kind of ['1.8.7', '1.16.4'] as const) {
  test(`a snapshot of Consul ${kind} arrives whole after a late half-close`, { skip: missing(kind) }, async (t) => {
    const cluster = secured()
    t.after(cluster.stop)
    const ca = await makeTestCa()
    const { cert, key } = await ca.issue(serverNames())
    const settings = writeAll(join(cluster.folder, 'tls'), { ca_file: ca.cert, cert_file: cert, key_file: key })
    const server = await cluster.start({ kind, name: 'server', server: true, settings })
    await cluster.until('a write', () => server.must('PUT', '/v1/kv/first', 'x'))
    for (let n = 0; n < VALUES; n++) {
      await server.agent.http('PUT', `/v1/kv/${n}`, randomBytes(VALUE_BYTES), { 'X-Consul-Token': MANAGEMENT })
    }

    const host = nodeHost(
      makeLog(
        'test',
        () => {},
        () => 'error',
      ),
    )
    const dialer = secureDialer({ ca: [ca.cert], cert, key, minVersion: 'TLSv1.2', ciphers: [] })
    const tunnel: RpcTunnel = async (to, protocol) => {
      const conn = await dialer.connect(await host.dial(to), undefined, { protocol })
      const { end } = conn
      // As on a busy machine, the server has read the request before the half-close is sent.
      return Object.assign(conn, { end: () => void server.agent.printed(/starting snapshot/i).then(end) })
    }
    const request = { Op: 'save', Datacenter: 'dc1', Token: MANAGEMENT, AllowStale: false } as const
    const { archive } = await requestSnapshot(
      { ...host, tunnel },
      `127.0.0.1:${server.ports.server}`,
      request,
      noArchive(),
    )
    let bytes = 0
    for await (const chunk of archive) {
      bytes += chunk.length
      await sleep(READ_MS)
    }
    assert.ok(bytes > VALUES * VALUE_BYTES, `${bytes} bytes`)
  })
}
