/** With `verify_server_hostname`, only a server's certificate may open a Raft connection, which bypasses ACLs. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { connect } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { connect as connectTls } from 'node:tls'
import { makeTestCa, type Pair, serverNames, writeAll } from '../../support/certificates.ts'
import { startTestAgent } from '../../support/checked-agent.ts'

const RAFT = 1
const TLS = 3
/**
 * RequestVote with all fields at their zero values: an empty msgpack map. A Raft server responds by denying the vote.
 */
const VOTE_REQUEST = [1, 0x80]

test('a Raft request gets a response with a server certificate, but not with a client certificate', async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'proconsul-raft-port-'))
  t.after(() => rmSync(folder, { recursive: true }))
  const ca = await makeTestCa()
  const own = await ca.issue(serverNames())
  const files = writeAll(folder, { ca_file: ca.cert, cert_file: own.cert, key_file: own.key })
  const verify = { verify_incoming: true, verify_outgoing: true, verify_server_hostname: true }
  const agent = await startTestAgent({ config: { tls: { internal_rpc: { ...files, ...verify } } } })
  t.after(() => agent.stop())
  const port = Number((await agent.call('Status.Leader', {})).split(':')[1])

  async function getsResponse({ cert, key }: Pair): Promise<boolean> {
    const socket = connect(port, '127.0.0.1')
    await new Promise((sent) => socket.write(Uint8Array.of(TLS), sent))
    const secured = connectTls({ socket, cert, key, ca: ca.cert, servername: 'server.dc1.consul' })
    await once(secured, 'secureConnect')
    secured.write(Uint8Array.of(RAFT, ...VOTE_REQUEST))
    return new Promise<boolean>((resolve) => {
      secured.on('data', () => resolve(true))
      secured.on('error', () => resolve(false))
      secured.on('close', () => resolve(false))
    }).finally(() => secured.destroy())
  }

  assert.equal(await getsResponse(await ca.issue(serverNames())), true)
  assert.equal(await getsResponse(await ca.issue({ names: ['client.dc1.consul'] })), false)
})
