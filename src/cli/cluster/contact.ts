/**
 * How a joining machine contacts a cluster. It first reads the CAs from a server that it cannot verify, and sends
 * nothing. It sends the token's secret only to a server whose certificate the CA in the token has signed.
 */

import { fingerprintOf, type JoinTokenParts } from '../../agent/enrollment/secrets.ts'
import { type CallDeps, callServer } from '../../agent/enrollment/servers.ts'
import { resolveJoin } from '../../agent/network/gossip/addresses.ts'
import { ConnectionLost } from '../../agent/network/rpc/pool.ts'
import { attempt } from '../../base/attempt.ts'
import { formatGoDuration } from '../../base/go/duration.ts'
import { messageOf } from '../../base/message-of.ts'
import { joinHostPort, splitHostPort } from '../../base/net/host-port.ts'
import { shuffle } from '../../base/random.ts'
import { type Millis, NANOS_PER_SECOND } from '../../base/text/units.ts'
import { serverSni } from '../../core/mesh/server-names.ts'
import type { Conn, Host } from '../../host/host.ts'
import { sleep } from '../../host/sleep.ts'
import { secureDialer } from '../../host/tls/secure-conn.ts'
import type { ClusterDescription } from '../../model/cluster/enrollment.ts'
import { ConsulError, type ErrorCode } from '../../model/errors.ts'

export const RPC_PORT = 8300
/** The default ports of gossip, HTTP, gRPC and DNS. */
const OTHER_PORTS = [8301, 8302, 8500, 8501, 8502, 8503, 8600]
/** The first byte of a connection whose client has no certificate. */
const BOOTSTRAP_TLS = Uint8Array.of(7)
/** Certificates of client agents and services are backdated by this much. */
const SKEW_MS_MAX: Millis = 60_000
const RETRY_MS: Millis = 500
const TEMPORARY: readonly ErrorCode[] = [
  'no-leader',
  'not-leader',
  'leadership-lost',
  'shutting-down',
  'retry-elsewhere',
  'retry-later',
]

/** @param verified the CA and the name that the server's certificate must have */
function callsOf(host: Host, verified?: { ca: string; name: string }): CallDeps {
  const options = { ca: verified ? [verified.ca] : [], cert: '', key: '', minVersion: 'TLSv1.2', ciphers: [] } as const
  const dialer = secureDialer(options, verified !== undefined)
  const secureBootstrap = (conn: Conn) => {
    conn.write(BOOTSTRAP_TLS)
    return dialer.connect(conn, verified?.name)
  }
  return { host, tls: { secureBootstrap }, datacenter: '', bindAddr: '0.0.0.0' }
}

class OtherCluster extends Error {}

/** The server responds, but the agent could not work with it. */
export class UnusableServer extends Error {}

export interface VerifiedCluster extends Omit<ClusterDescription, 'Roots' | 'Time' | 'Referrals'> {
  calls: CallDeps
  /** The server that `calls` is for. */
  address: string
  /** That of the server that was contacted first, which may have referred to this one. */
  contactedDatacenter: string
}

/** A server of another datacenter than the one that stores the token names the right ones. */
async function findIssuer(host: Host, first: string, Wanted = '') {
  const describe = async (address: string) => ({
    ...(await callServer(callsOf(host), address, 'Enrollment.Describe', { Wanted })),
    address,
  })
  const found = await describe(first)
  const contactedDatacenter = found.Datacenter
  if (Wanted === '' || found.Datacenter === Wanted) return { ...found, contactedDatacenter }
  const [referral] = shuffle(found.Referrals, host.random)
  if (referral === undefined)
    throw new ConnectionLost(`it knows no server of ${Wanted}, which has the join token`, false)
  return { ...(await describe(referral)), contactedDatacenter }
}

/** @throws Error if the server belongs to another cluster, or if the clocks differ */
export async function verifyCluster(host: Host, first: string, token: JoinTokenParts): Promise<VerifiedCluster> {
  const { Roots, Time, Referrals, ...issuer } = await findIssuer(host, first, token.datacenters?.issuer)
  const { Datacenter, Domain, address } = issuer
  const ca = Roots.find((each) => attempt(() => fingerprintOf(each)) === token.caFingerprint)
  if (ca === undefined) {
    throw new OtherCluster(
      `the server at ${address} has another CA than the join token. The token's secret was not sent to it`,
    )
  }
  const skewMs = host.date() - Time
  if (Math.abs(skewMs) > SKEW_MS_MAX) {
    const skew = formatGoDuration(Math.round(Math.abs(skewMs) / 1000) * NANOS_PER_SECOND)
    const direction = skewMs > 0 ? 'ahead of' : 'behind'
    throw new Error(`clock skew: this machine is ${skew} ${direction} the server at ${address}. Synchronize the clocks`)
  }
  // The certificate confirms the datacenter and the domain, which came over the unverified connection.
  return { ...issuer, calls: callsOf(host, { ca, name: serverSni(Datacenter, Domain) }) }
}

/**
 * Tries each server in turn, for as long as they are unreachable or have no leader.
 * @param waiting called with each new reason to try again
 */
export async function withAnyServer<T>(
  { host, servers, timeoutMs }: { host: Host; servers: readonly string[]; timeoutMs: Millis },
  waiting: (reason: string) => void,
  work: (address: string) => Promise<T>,
): Promise<T> {
  const deadline = host.now() + timeoutMs
  const reasons = new Set<string>()
  const note = (reason: string) => {
    if (!reasons.has(reason)) waiting(reason)
    reasons.add(reason)
  }
  let unusable: UnusableServer | undefined
  do {
    const strangers: OtherCluster[] = []
    // A server that is shutting down is unusable too, so that counts only when it happens again.
    const wasUnusable = unusable !== undefined
    unusable = undefined
    let hasCandidate = false
    for (const server of servers) {
      const { at, problem } = await resolveJoin(host, server, RPC_PORT)
      if (problem !== undefined) note(problem)
      hasCandidate ||= problem !== undefined
      for (const address of at.map((each) => joinHostPort(each.host, each.port))) {
        try {
          return await work(address)
        } catch (error) {
          if (error instanceof UnusableServer) {
            unusable = error
            continue
          }
          if (error instanceof OtherCluster) strangers.push(error)
          else if (isTemporary(error)) hasCandidate = true
          else throw error
          note(reasonOf(address, error))
        }
      }
    }
    if (unusable !== undefined && wasUnusable) throw unusable
    if (unusable === undefined && !hasCandidate && strangers[0] !== undefined) throw strangers[0]
    await sleep(host, RETRY_MS)
  } while (host.now() < deadline)
  if (unusable !== undefined) throw unusable
  throw new Error(
    `no server has admitted this machine in time. Check that one runs, and that its RPC port (${RPC_PORT} by default) is open`,
  )
}

function reasonOf(address: string, error: unknown): string {
  const reason = messageOf(error).replace(/^rpcinsecure: /, '')
  const isOtherPort = error instanceof ConnectionLost && OTHER_PORTS.includes(splitHostPort(address).port)
  return `${address}: ${isOtherPort ? `this is usually not the RPC port, which is ${RPC_PORT} by default` : reason}`
}

function isTemporary(error: unknown): boolean {
  if (error instanceof ConnectionLost) return true
  return error instanceof ConsulError && TEMPORARY.includes(error.code)
}
