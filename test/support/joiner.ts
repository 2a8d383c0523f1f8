/** Sends the requests of `consul cluster join` from this process, so that a test can vary them. */
import { randomBytes } from 'node:crypto'
import { parseJoinToken } from '../../src/agent/enrollment/secrets.ts'
import { joinThrough } from '../../src/agent/enrollment/servers.ts'
import { makeLog } from '../../src/base/logging/log.ts'
import { verifyCluster } from '../../src/cli/cluster/contact.ts'
import { nodeHost } from '../../src/host/node.ts'
import type { JoinRequest } from '../../src/model/cluster/enrollment.ts'

export const host = nodeHost(
  makeLog(
    'test',
    () => {},
    () => 'error',
  ),
)

let sources = 1

/** Each joiner has a loopback address of its own, because servers count failures by address. */
export async function joiner(address: string, token: string, Node: string) {
  const parts = parseJoinToken(token)!
  const source = ++sources
  const verified = await verifyCluster(host, address, parts)
  const calls = { ...verified.calls, bindAddr: `127.78.${source >> 8}.${source & 255}` }
  const claim = { Node, Role: parts.role, Credential: randomBytes(32).toString('hex'), Voucher: null }
  const request: JoinRequest = { ...claim, TokenID: parts.id, TokenSecret: parts.secret }
  return { calls, claim, request, join: (change = {}) => joinThrough(calls, address, { ...request, ...change }) }
}
