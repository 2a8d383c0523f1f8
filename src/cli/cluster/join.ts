/** `consul cluster join`: sets up this machine as a server or a client agent of a secured cluster. */
import type { NodeState } from '../../agent/enrollment/folder.ts'
import { fingerprintOf, type JoinTokenParts, parseJoinToken } from '../../agent/enrollment/secrets.ts'
import { joinThrough } from '../../agent/enrollment/servers.ts'
import { splitHostPort } from '../../base/net/host-port.ts'
import { textOfFile } from '../../base/text/file-text.ts'
import { NANOS_PER_MS, NANOS_PER_SECOND } from '../../base/text/units.ts'
import type { Grant } from '../../model/cluster/enrollment.ts'
import { command, fail, type Io } from '../command.ts'
import { durationFlag, stringFlag } from '../flag-kinds.ts'
import { readStdin, readTextFile } from '../input.ts'
import { RPC_PORT, verifyCluster, withAnyServer } from './contact.ts'
import { MACHINE_FLAGS, type Machine } from './machine.ts'
import { reportFiles, setUpMachine } from './setup.ts'

export const join = command({
  usage: 'consul cluster join [options] ADDRESS...',
  about: `Sets up this machine as a member of a secured cluster. ADDRESS is a server, with its RPC port if that is not ${RPC_PORT}. The join token, from consul cluster token create, decides whether the machine becomes a server or a client agent.

The command verifies the server with the CA that the token names, and writes configuration and PEM files. It overwrites none, does not start the agent, and can be repeated after a failure without using up the token.`,
  flags: [
    ...MACHINE_FLAGS,
    durationFlag('timeout', 'How long to keep trying while no server responds or there is no leader.', '1m0s'),
    stringFlag('token-file', 'The file with the join token, or - for standard input. Defaults to $CONSUL_JOIN_TOKEN.'),
  ],
  async run(io, flags, servers) {
    if (servers.length === 0) return fail(io, 'Must specify the address of a server, after any options')
    if (servers.some((server) => server.startsWith('-'))) return fail(io, 'Options must come before the addresses')
    if (servers.some((server) => server.startsWith('join1.'))) {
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
      // A server of a cluster that adopts enrollment keeps its data, and has the gossip key to show for it.
      if (earlier === undefined && machine.hasServerData() && !machine.isSet('encrypt')) {
        throw new Error(
          `${machine.config().dataDir} has the data of another server: empty it, or use another -data-dir`,
        )
      }
      const claim = await machine.claim(token.role, earlier)
      const waiting = (reason: string) => io.err(`==> Waiting for a server: ${reason}`)
      const grant = await withAnyServer({ host, servers, timeoutMs }, waiting, async (address) => {
        const { Datacenter, Domain, calls } = await verifyCluster(host, address, token)
        if (machine.isSet('datacenter') && machine.config().datacenter !== Datacenter)
          machine.require({ datacenter: Datacenter })
        const granted = await joinThrough(calls, address, { ...claim, TokenID: token.id, TokenSecret: token.secret })
        machine.suggest({ datacenter: Datacenter, ...(Domain !== 'consul' && { domain: Domain }) })
        return granted
      })
      addServers(machine, grant, claim.Node, token)
      const { Trust, CAKeys, Servers, Voucher } = grant
      reportFiles(io, await machine.write({ Claim: { ...claim, Voucher }, Trust, CAKeys, Servers }))
      io.out(`==> Joined as the ${token.role} ${claim.Node}.`)
      return []
    })
  },
})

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
  const problem = text.includes('join1.')
    ? 'is incomplete or damaged'
    : 'is not a join token, which starts with "join1."'
  throw new Error(`the token ${problem}. Create one with consul cluster token create`)
}

function isOfCluster({ Trust }: NodeState, { caFingerprint }: JoinTokenParts): boolean {
  return [...Trust.Roots, ...Trust.FormerRoots].some((root) => fingerprintOf(root) === caFingerprint)
}

function addServers(machine: Machine, { LANKeys, Servers }: Grant, node: string, { role }: JoinTokenParts): void {
  const others = Servers.filter(({ Node }) => Node !== node)
  machine.suggest({ encrypt: LANKeys[0]!, retry_join: others.map(({ Gossip }) => Gossip) })
  // auto_encrypt contacts the hosts of retry_join on this port.
  const port = others[0] === undefined ? RPC_PORT : splitHostPort(others[0].RPC).port
  if (role === 'client' && port !== RPC_PORT) machine.suggest({ 'ports.server': port })
}
