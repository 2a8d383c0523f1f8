/**
 * Takes the first steps of a join with an agent's configuration, without joining: it asks for the members while it
 * announces none, and then contacts the servers' RPC ports.
 */

import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { isDiscovery } from '../../agent/config/blocks/auto-join.ts'
import { redactAddress } from '../../agent/config/input/secrets.ts'
import type { RuntimeConfig } from '../../agent/config/runtime.ts'
import { isOwnAddress, resolveJoin } from '../../agent/network/gossip/addresses.ts'
import { parseKeys } from '../../agent/network/gossip/keyring.ts'
import { ConnectionLost } from '../../agent/network/rpc/pool.ts'
import { bootstrapCall } from '../../agent/network/tls/bootstrap-call.ts'
import { type AgentTls, openTls } from '../../agent/network/tls/tls.ts'
import { errorOf, gossipExchange, PROBE_MS, pingRpcPort, within } from '../../agent/operations/diagnostics/probes.ts'
import { messageOf } from '../../base/message-of.ts'
import { joinHostPort } from '../../base/net/host-port.ts'
import { NODE_ALIVE, type NodeState } from '../../core/gossip/messages.ts'
import { isServer, lanAdmissionCheck } from '../../core/gossip/pools.ts'
import type { Candidate } from '../../core/gossip/serf.ts'
import type { Host } from '../../host/host.ts'
import { ConsulError, ERRORS } from '../../model/errors.ts'
import { decodeTags } from '../../wire/gossip/serf.ts'
import type { JoinAttempt, LocalFacts } from './facts.ts'

/** Closes the connection of a call whose probe has timed out. */
const ABORT_MS = PROBE_MS + 500

const ADDRESSES_MAX = 10
const SERVERS_MAX = 7
/** With the two probes that follow, and the first contact with the agent, this stays within 15 seconds. */
const LOOKUP_MS = 1_500

type Join = NonNullable<LocalFacts['join']>

export async function tryJoining(host: Host, config: RuntimeConfig): Promise<Join | undefined> {
  const { gossip, dataDir, autoConfig } = config
  const all = [...gossip.lan.join.retry, ...gossip.lan.join.atStart]
  const addresses = all.filter((address) => !isDiscovery(address)).slice(0, ADDRESSES_MAX)
  // Cloud lookups may run programs, and auto_config takes the key and the addresses from the servers.
  if (addresses.length < Math.min(all.length, 1) || autoConfig.client?.by === 'auto_config') return undefined
  const keyring = join(dataDir, 'serf/local.keyring')
  const stored = gossip.keyringFile
    ? await readFile(keyring)
        .then((bytes) => parseKeys(bytes, keyring))
        .catch(() => undefined)
    : undefined
  const configured = gossip.key === undefined ? [] : [gossip.key]
  const [{ attempts, members }, withConfigured] = await Promise.all([
    askForMembers(host, config, addresses, stored ?? configured),
    stored === undefined ? undefined : askForMembers(host, config, addresses.slice(0, 1), configured),
  ])
  const known = { attempts, members: members.map(({ name, tags }) => ({ Name: name, Tags: tags })) }
  if (!anyResponded(attempts)) {
    const isStale = withConfigured !== undefined && anyResponded(withConfigured.attempts)
    return { ...known, servers: [], staleKeyring: isStale ? keyring : undefined }
  }
  return { ...known, refusal: await refusalOf(config, members), ...(await contactServers(host, config, members)) }
}

const anyResponded = (attempts: readonly JoinAttempt[]) => attempts.some(({ error }) => error === '')

async function askForMembers(
  host: Host,
  config: RuntimeConfig,
  addresses: readonly string[],
  keys: readonly Uint8Array[],
) {
  const { verifyIncoming, verifyOutgoing } = config.gossip
  const gossipKeys = { keyring: { keys }, verifyIncoming, key: verifyOutgoing ? keys[0] : undefined }
  let members: Candidate[] = []
  async function ask(address: string): Promise<void> {
    const { at, problem } = await resolveJoin(host, address, config.ports.serfLan, LOOKUP_MS)
    if (at.length === 0) throw new Error(problem)
    const request = { type: 'pushPull' as const, Join: false, nodes: [], userState: new Uint8Array(0) }
    const exchanges = at.slice(0, ADDRESSES_MAX).map((to) => gossipExchange(host, gossipKeys, to, request))
    const reply = await Promise.any(exchanges).catch(({ errors }: AggregateError) => Promise.reject(errors[0]))
    const alive = reply.type === 'pushPull' ? reply.nodes.filter(({ State }) => State === NODE_ALIVE) : []
    if (alive.length > members.length) members = alive.map(candidateOf)
    // An address may be that of this agent itself, which knows no other member.
    const isOnlyItself = alive.every(({ Addr, Port }) => isOwnAddress(config, { host: Addr, port: Port }))
    if (isOnlyItself) throw new Error("this is the agent's own address")
  }
  const attempt = async (address: string): Promise<JoinAttempt> => ({
    address: redactAddress(address),
    error: await errorOf(ask(address)),
  })
  const attempts = await Promise.all(addresses.map(attempt))
  return { attempts, members }
}

function candidateOf({ Name, Addr, Port, Meta }: NodeState): Candidate {
  return { name: Name, addr: Addr, port: Port, tags: decodeTags(Meta), left: false }
}

/** Applies the members' own admission rules, and the rule that names are unique. */
async function refusalOf(config: RuntimeConfig, members: readonly Candidate[]): Promise<string | undefined> {
  const { nodeName, datacenter, advertiseAddr, ports, dataDir } = config
  const nodeId = config.nodeId || (await readFile(join(dataDir, 'node-id'), 'utf8').catch(() => '')).trim()
  const isElsewhere = ({ addr, port }: Candidate) => addr !== advertiseAddr || port !== ports.serfLan
  const namesake = members.find((member) => member.name.toLowerCase() === nodeName.toLowerCase() && isElsewhere(member))
  return (
    lanAdmissionCheck({ nodeName, nodeId, datacenter, segment: '' })(members) ??
    (namesake && `Node name conflicts with another node at ${joinHostPort(namesake.addr, namesake.port)}`)
  )
}

async function contactServers(
  host: Host,
  config: RuntimeConfig,
  members: readonly Candidate[],
): Promise<Pick<Join, 'servers' | 'certificateRefusal'>> {
  const { datacenter, bindAddr, nodeName, acl, autoConfig } = config
  const deps = { host, tls: await openTls(config), datacenter, bindAddr }
  let certificateRefusal: string | undefined
  /** A server checks the request and its token, but can sign nothing without a CSR. */
  async function askForCertificate(to: { host: string; port: number }): Promise<void> {
    const request = { Datacenter: datacenter, Token: acl.tokens.agent || acl.tokens.default, CSR: '' }
    let isConnected = false
    const tls: Pick<AgentTls, 'secureBootstrap'> = {
      async secureBootstrap(conn, of) {
        const secured = await deps.tls.secureBootstrap(conn, of)
        isConnected = true
        return secured
      },
    }
    const signal = AbortSignal.timeout(ABORT_MS)
    await within(host, bootstrapCall({ ...deps, tls }, to, 'AutoEncrypt.Sign', request, signal)).catch(
      (error: unknown) => {
        if (error instanceof ConsulError) certificateRefusal = error.message
        else if (!isConnected || error instanceof ConnectionLost) throw error
        // A server holds the request while it has no leader.
        else certificateRefusal ??= `${ERRORS['no-leader'].text}, presumably: ${messageOf(error)}`
      },
    )
  }
  const others = members.filter(({ name, tags }) => name !== nodeName && isServer(tags)).slice(0, SERVERS_MAX)
  const servers = await Promise.all(
    others.map(async ({ name, addr, tags }) => {
      const to = { host: addr, port: Number(tags.port) }
      const call = autoConfig.client === undefined ? pingRpcPort(deps, to) : askForCertificate(to)
      return { Node: name, Address: addr, RpcPort: to.port, Rpc: await errorOf(call) }
    }),
  )
  return { servers, certificateRefusal }
}
