/** `consul cluster join`: sets up this machine as a server or a client agent of a secured cluster. */
import type { NodeState } from '../../agent/enrollment/folder.ts'
import { createPermit } from '../../agent/enrollment/permit.ts'
import { fingerprintOf, JOIN_TOKEN_START, type JoinTokenParts, parseJoinToken } from '../../agent/enrollment/secrets.ts'
import { joinThrough, ownAddresses } from '../../agent/enrollment/servers.ts'
import { splitHostPort } from '../../base/net/host-port.ts'
import { textOfFile } from '../../base/text/file-text.ts'
import { NANOS_PER_MS, NANOS_PER_SECOND } from '../../base/text/units.ts'
import type { Host } from '../../host/host.ts'
import type { Grant, NodeClaim, ServerAddresses } from '../../model/cluster/enrollment.ts'
import { command, fail, type Io } from '../command.ts'
import { durationFlag, stringFlag } from '../flag-kinds.ts'
import { readStdin, readTextFile } from '../input.ts'
import { bootstrapKey } from './config-risks.ts'
import { RPC_PORT, type VerifiedCluster, verifyCluster, withAnyServer } from './contact.ts'
import { joinAddresses } from './join-addresses.ts'
import { MACHINE_FLAGS, type Machine } from './machine.ts'
import { Reachability } from './reachability.ts'
import { reportFiles, setUpMachine } from './setup.ts'

export const join = command({
  usage: 'consul cluster join [options] ADDRESS...',
  about: `Sets up this machine as a member of a secured cluster. ADDRESS is a server, with its RPC port if that is not ${RPC_PORT}. A DNS name is kept, so that the agent follows it to a new address. The join token, from consul cluster token create, decides whether the machine becomes a server or a client agent, and of which datacenter.

The command verifies the server with the CA that the token names, checks that the servers can be reached at the addresses that they advertise, and writes configuration and PEM files. It overwrites none, does not start the agent, and can be repeated after a failure without using up the token.`,
  flags: [
    ...MACHINE_FLAGS,
    durationFlag('timeout', 'How long to keep trying while no server responds or there is no leader.', '1m0s'),
    stringFlag('token-file', 'The file with the join token, or - for standard input. Defaults to $CONSUL_JOIN_TOKEN.'),
  ],
  async run(io, flags, servers) {
    if (servers.length === 0) return fail(io, 'Must specify the address of a server, after any options')
    if (servers.some((server) => server.startsWith('-'))) return fail(io, 'Options must come before the addresses')
    if (servers.some((server) => /^join(1|2\..+)\.(server|client)\./.test(server))) {
      return fail(io, 'Pass the join token with -token-file or CONSUL_JOIN_TOKEN: other users can see arguments')
    }
    if (servers.some((server) => server.includes('://')))
      return fail(io, `Give a server as HOST or HOST:RPC_PORT, not as a URL. Its RPC port is ${RPC_PORT} by default`)
    const timeoutMs = (flags.timeout ?? 60 * NANOS_PER_SECOND) / NANOS_PER_MS
    return setUpMachine(io, flags, 'Error joining the cluster', async (machine, host) => {
      const token = readToken(io, flags['token-file'])
      const { state: earlier, isComplete } = await machine.earlierRun()
      if (earlier !== undefined && !isOfCluster(earlier, token)) {
        throw new Error(`this machine belongs to a cluster with another CA. To start over, ${machine.reset()}`)
      }
      if (isComplete) {
        for (const line of machine.unchanged(earlier!, token.role)) io.out(line)
        return []
      }
      if (earlier === undefined) requireNoOtherCluster(machine)
      if (token.datacenters !== undefined) machine.require({ datacenter: token.datacenters.home })
      if (token.datacenters !== undefined && token.role === 'server') requireTokenReplication(machine)
      const claim = await machine.claim(token.role, earlier)
      const waiting = (reason: string) => io.err(`==> Waiting for a server: ${reason}`)
      const { grant, cluster, warnings } = await withAnyServer({ host, servers, timeoutMs }, waiting, async (address) =>
        requestGrant(host, machine, await verifyCluster(host, address, token), claim, token),
      )
      const addressesOf: AddressesOf = (datacenter, members) =>
        joinAddresses(host, servers, members, datacenter === cluster.contactedDatacenter)
      await addServers(machine, grant, claim, addressesOf)
      await addPrimary(machine, grant, addressesOf)
      const state = await stateOf(machine, claim, grant)
      const written = await machine.write(state)
      reportFiles(io, { ...written, warnings: [...written.warnings, ...warnings] })
      if (state.Permit && machine.config().bootstrapExpect > 1)
        io.err(
          `==> Warning: ${machine.existing.quote('bootstrap_expect')}, so the datacenter waits for that many servers.`,
        )
      const unchecked = machine.isInAgentNetwork ? '' : ' Whether its agent can reach the servers has not been checked.'
      io.out(`==> ${unchecked ? 'Set up' : 'Joined'} as the ${token.role} ${claim.Node}.${unchecked}`)
      return []
    })
  },
})

/** Makes the join addresses for servers of a datacenter. */
type AddressesOf = (datacenter: string, servers: ServerAddresses[]) => Promise<string[]>

function requireNoOtherCluster(machine: Machine): void {
  const { existing } = machine
  const bootstrap = bootstrapKey(existing)
  // A server of a cluster that adopts enrollment keeps its data, and has the gossip key to show for it.
  if (machine.hasServerData() && !existing.isSet('encrypt'))
    throw new Error(`${machine.dataDir} has the data of another server: empty it, or use another -data-dir`)
  if (!machine.hasServerData() && bootstrap !== undefined)
    throw new Error(
      `${existing.quote(bootstrap)}, with which a server can start a cluster of its own: remove that setting`,
    )
}

/** A secondary's node tokens are local, which only a server that replicates tokens can resolve. */
function requireTokenReplication(machine: Machine): void {
  if (machine.hasServerData() && machine.existing.get('acl.enable_token_replication') !== true)
    throw new Error('first set acl.enable_token_replication = true on all servers of this datacenter, and restart them')
  machine.require({ 'acl.enable_token_replication': true })
}

async function requestGrant(
  host: Host,
  machine: Machine,
  cluster: VerifiedCluster,
  claim: NodeClaim,
  token: JoinTokenParts,
): Promise<{ grant: Grant; cluster: VerifiedCluster; warnings: string[] }> {
  const { Datacenter, PrimaryDatacenter: primary, Domain, calls, address } = cluster
  const Home = token.datacenters?.home ?? Datacenter
  if (!primary) throw new Error(`the server at ${address} runs an outdated release: upgrade the cluster first`)
  machine.expect({ datacenter: Home, primary_datacenter: primary, domain: Domain })
  machine.suggest({ datacenter: Home })
  const config = machine.config()
  if (config.server && primary !== Home && config.ports.serfWan < 0)
    throw new Error(
      `${machine.existing.quote('ports.serf_wan')}, but this server must join the WAN: remove that setting`,
    )
  const request = { ...claim, Home, Addresses: ownAddresses(config), TokenID: token.id, TokenSecret: token.secret }
  const reachability = machine.isInAgentNetwork ? new Reachability(host, config, cluster) : undefined
  const ofResponder = (await reachability?.checkResponder()) ?? []
  const grant = await joinThrough(calls, address, request)
  const ofOthers = (await reachability?.checkGrant(grant, claim.Node)) ?? []
  if (Domain !== 'consul') machine.suggest({ domain: Domain })
  return { grant, cluster, warnings: [...ofResponder, ...ofOthers] }
}

async function stateOf(machine: Machine, claim: NodeClaim, grant: Grant): Promise<NodeState> {
  const { Trust, CAKeys, Servers, Voucher, Ledger, WANServers, VoucherScope } = grant
  const state = { Claim: { ...claim, Voucher }, Trust, CAKeys, Servers, GossipKey: grant.LANKeys[0] }
  if (claim.Role === 'client') return state
  const isFounder = Servers.length === 1 && Servers[0]!.Node === claim.Node && !machine.hasServerData()
  return { ...state, ...Ledger, WANServers, VoucherScope, Permit: isFounder ? await createPermit(machine.folder) : '' }
}

async function addPrimary(machine: Machine, { PrimaryDatacenter, WANServers }: Grant, addressesOf: AddressesOf) {
  const { datacenter, server, connect } = machine.config()
  if (PrimaryDatacenter === datacenter) return
  machine.require({ primary_datacenter: PrimaryDatacenter })
  if (!server || connect.gatewayFederation !== undefined) return
  const primaries = WANServers.filter(({ Datacenter }) => Datacenter === PrimaryDatacenter)
  machine.suggest({ retry_join_wan: await addressesOf(PrimaryDatacenter, primaries) })
}

function readToken(io: Io, file: string | undefined): JoinTokenParts {
  const text =
    file === undefined
      ? io.env.CONSUL_JOIN_TOKEN
      : file === '-'
        ? textOfFile(readStdin(io))
        : readTextFile(file, 'cannot read the join token')
  if (text === undefined) throw new Error('pass the join token with -token-file or CONSUL_JOIN_TOKEN')
  // A terminal or a mail program may have wrapped the line.
  const token = parseJoinToken(text.replace(/\s/g, ''))
  if (token !== undefined) return token
  const problem = JOIN_TOKEN_START.test(text)
    ? 'is incomplete or damaged'
    : 'is not a join token, which starts with "join1." or "join2."'
  throw new Error(`the token ${problem}. Create one with consul cluster token create`)
}

function isOfCluster({ Trust }: NodeState, { caFingerprint }: JoinTokenParts): boolean {
  return [...Trust.Roots, ...Trust.FormerRoots].some((root) => fingerprintOf(root) === caFingerprint)
}

async function addServers(machine: Machine, { LANKeys, Servers }: Grant, claim: NodeClaim, addressesOf: AddressesOf) {
  const others = Servers.filter(({ Node }) => Node !== claim.Node)
  if (machine.existing.get('encrypt') !== LANKeys[0]) machine.replace({ encrypt: LANKeys[0]! })
  machine.suggest({ retry_join: await addressesOf(machine.config().datacenter, others) })
  // auto_encrypt contacts the hosts of retry_join on this port.
  const port = others[0] === undefined ? RPC_PORT : splitHostPort(others[0].RPC).port
  if (claim.Role === 'client' && port !== RPC_PORT) machine.suggest({ 'ports.server': port })
}
