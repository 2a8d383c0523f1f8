/** `consul cluster token`, `nodes` and `remove`: who may join, who has joined, and who no longer belongs. */

import { JOIN_TOKEN_START, parseJoinToken } from '../../agent/enrollment/secrets.ts'
import { formatGoDuration } from '../../base/go/duration.ts'
import { CONFIRM_REMEDY, type EnrolledNode, type JoinToken } from '../../model/cluster/enrollment.ts'
import { withAgent } from '../client.ts'
import { command, fail, type Io } from '../command.ts'
import { boolFlag, durationFlag, FORMAT, intFlag, stringFlag } from '../flag-kinds.ts'
import { HTTP_FLAGS } from '../http-flags.ts'
import { listed, printColumns, printJson } from '../terminal.ts'

function usageProblem(args: readonly string[], format = 'pretty'): string | undefined {
  if (args.length > 0) return `Too many arguments (expected 0, got ${args.length})`
  return format === 'pretty' || format === 'json' ? undefined : `Unknown format: ${format}`
}

const inSeconds = (time: string) => time.replace(/\.\d+Z$/, 'Z')

export const createToken = command({
  usage: 'consul cluster token create [options]',
  about:
    'Creates a token for consul cluster join, and prints it. It cannot be shown again. It requires acl:write, and for a server also operator:write.',
  flags: [
    ...HTTP_FLAGS.filter(({ name }) => name !== 'datacenter'),
    stringFlag(
      'datacenter',
      "The datacenter that the machine joins. With -server it may be a new one, which becomes a secondary. Defaults to the agent's.",
    ),
    durationFlag(
      'expire-after',
      'For autoscaling: deletes the record and tokens of a client agent that has been absent for this long, and lets the token reuse the name of one that has left.',
    ),
    FORMAT,
    stringFlag(
      'node',
      'The only node name that the token is valid for. It may replace a node of that name that is not running.',
    ),
    boolFlag('server', "The machine becomes a server, and receives the CA's key."),
    durationFlag('ttl', 'The time until the token expires.', '1h0m0s'),
    intFlag('uses', 'The number of machines that can join with the token.', '1'),
  ],
  async run(io, flags, args) {
    // The datacenter may not exist yet, so the request is not addressed to it.
    const { server = false, node = '', ttl, uses = 1, 'expire-after': expireAfter, datacenter, ...connection } = flags
    const problem = usageProblem(args, flags.format) ?? (uses < 1 ? '-uses must be at least 1' : undefined)
    if (problem !== undefined) return fail(io, problem)
    return withAgent(io, connection, 'Error creating the join token', async ({ enrollment }) => {
      const created = await enrollment.createToken({
        Role: server ? 'server' : 'client',
        Node: node,
        UsesMax: uses,
        ...(ttl !== undefined && { TTL: formatGoDuration(ttl) }),
        ...(expireAfter !== undefined && { ExpireAfter: formatGoDuration(expireAfter) }),
        ...(datacenter && { Datacenter: datacenter }),
      })
      if (flags.format === 'json') {
        printJson(io, created)
        return 0
      }
      io.out(created.Token)
      const machines = `${uses} ${server ? 'server' : 'client agent'}${uses === 1 ? '' : 's'}`
      const servers = created.Servers.map((address) => address.replace(/:8300$/, '')).join(' ')
      io.err(
        `\nThis token admits ${machines} until ${inSeconds(created.ExpiresAt)}. Save it in a file on the machine, and run:\n`,
      )
      io.err(listed(io, `    consul cluster join -token-file=FILE ${servers}`))
      io.err("\nIf the servers' addresses can change, give their DNS names instead.")
      return 0
    })
  },
})

function stateOf({ ExpiresAt, Uses, UsesMax }: JoinToken): string {
  if (Uses >= UsesMax) return 'spent'
  return Date.parse(ExpiresAt) <= Date.now() ? 'expired' : 'valid'
}

export const listTokens = command({
  usage: 'consul cluster token list [options]',
  about: 'Lists the join tokens, without their secrets. It requires acl:read.',
  flags: [...HTTP_FLAGS, FORMAT],
  async run(io, flags, args) {
    const problem = usageProblem(args, flags.format)
    if (problem !== undefined) return fail(io, problem)
    return withAgent(io, flags, 'Error listing the join tokens', async ({ enrollment }) => {
      const tokens = await enrollment.tokens()
      const rows = tokens.map((token) => {
        const { ID, Role, Node, Uses, UsesMax, ExpiresAt, Datacenter } = token
        return [
          ID,
          Role,
          Datacenter ? `${Datacenter}/${Node || '*'}` : Node || '-',
          `${Uses}/${UsesMax}`,
          inSeconds(ExpiresAt),
          stateOf(token),
        ]
      })
      if (flags.format === 'json') printJson(io, tokens)
      else printColumns(io, [['ID', 'Role', 'Node', 'Uses', 'Expires', 'State'], ...rows])
      return 0
    })
  },
})

export const revokeToken = command({
  usage: 'consul cluster token revoke [options] ID',
  about: 'Revokes a join token. Machines that have joined with it stay. It requires acl:write.',
  flags: HTTP_FLAGS,
  async run(io, flags, args) {
    if (args.length !== 1) return fail(io, 'Must specify the ID of one join token, after any options')
    // If a whole token is given, its secret must not get into a URL.
    const id = JOIN_TOKEN_START.test(args[0]!) ? (/\.([0-9a-f]{12})(\.|$)/.exec(args[0]!)?.[1] ?? '') : args[0]!
    const datacenter = parseJoinToken(args[0]!)?.datacenters?.issuer
    return withAgent(io, flags, 'Error revoking the join token', async ({ enrollment }) => {
      await enrollment.revokeToken(id, datacenter === undefined ? {} : { datacenter })
      io.out(listed(io, `Revoked the join token ${id}`))
      return 0
    })
  },
})

function keysOf({ Status, IsCurrent }: EnrolledNode): string {
  if (IsCurrent) return 'current'
  if (Status === '' || Status === 'removed') return '-'
  return Status === 'alive' ? 'lagging' : 'old'
}

export const listNodes = command({
  usage: 'consul cluster nodes [options]',
  about:
    'Lists the machines that have joined: when, from where and with which token, and whether they have the current CA and gossip key. It requires operator:read.',
  flags: [...HTTP_FLAGS, FORMAT],
  async run(io, flags, args) {
    const problem = usageProblem(args, flags.format)
    if (problem !== undefined) return fail(io, problem)
    return withAgent(io, flags, 'Error listing the nodes', async ({ enrollment }) => {
      const status = await enrollment.nodes()
      if (flags.format === 'json') {
        printJson(io, status)
        return 0
      }
      const rows = status.Nodes.map((node) => {
        const { Node, Role, Status, JoinedAt, From, TokenID } = node
        return [Node, Role, Status || 'absent', keysOf(node), inSeconds(JoinedAt), From, TokenID || '-']
      })
      printColumns(io, [['Node', 'Role', 'Status', 'Keys', 'Joined', 'From', 'Token'], ...rows])
      io.out(`\nThe CA expires at ${inSeconds(status.CAExpiresAt)}.`)
      for (const { Node, RefusedFrom } of status.Nodes.filter((node) => node.RefusedFrom))
        io.out(
          listed(
            io,
            `Secrets were withheld from ${RefusedFrom}, which has outdated files of ${Node}; ${CONFIRM_REMEDY}.`,
          ),
        )
      const [kind] = status.Step.split('-')
      if (kind !== 'idle')
        io.out(listed(io, `A rotation is unfinished. To continue it, run: consul cluster rotate -${kind}`))
      return 0
    })
  },
})

export const removeNodes = command({
  usage: 'consul cluster remove [options] NODE...',
  about:
    'Removes machines from the cluster for good: their ACL tokens are deleted, and they get no further certificates or keys. A server must have been stopped. DATACENTER/NODE names a machine of another datacenter, and for a server also works if that is lost. It requires acl:write, and for a server also operator:write.',
  flags: HTTP_FLAGS,
  async run(io, flags, names) {
    if (names.length === 0) return fail(io, 'Must specify the name of a node, after any options')
    const roles = new Set<string>()
    const code = await withAgent(io, flags, 'Error removing the node', async ({ enrollment }) => {
      for (const name of names) {
        const { Role } = await enrollment.removeNode(name)
        roles.add(Role)
        io.out(listed(io, `Removed the ${Role} ${name}`))
      }
      return 0
    })
    if (roles.size > 0) adviseRotation(io, roles.has('server'))
    return code
  },
})

function adviseRotation(io: Io, wasServer: boolean): void {
  const secrets = wasServer ? "the CA's key and the gossip key" : 'the gossip key'
  io.out('')
  if (wasServer)
    io.out('The removal does not stop a hostile server: only consul cluster rotate -ca does, with -leaked.')
  io.out(`A removed machine still has ${secrets}. Unless its disk is erased, run:\n`)
  if (wasServer) io.out('    consul cluster rotate -ca    # if it may be hostile: -ca -leaked CODE...')
  io.out('    consul cluster rotate -gossip')
}
