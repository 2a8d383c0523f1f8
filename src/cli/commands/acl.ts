/** `consul acl` and its direct subcommands. Tokens, policies, roles and the other objects have their own files. */
import type { AgentTokenKind } from '../../api/index.ts'
import { quoteGo } from '../../base/go/quote.ts'
import { messageOf } from '../../base/message-of.ts'
import { CommandError, runWithAgent, withContext } from '../acl/errors.ts'
import { showToken } from '../acl/token-text.ts'
import { type Command, command, fail, group, type Io } from '../command.ts'
import { FORMAT } from '../flag-kinds.ts'
import { HTTP_FLAGS } from '../http-flags.ts'
import { readTextArgument, readTokenArgument } from '../input.ts'

const bootstrap = command({
  usage: 'consul acl bootstrap [options] [SECRET]',
  about:
    "Creates the cluster's first management token. This works only once, unless the bootstrap is reset on the servers. SECRET is the path of a file, or - for standard input, whose content, a UUID, becomes the token's secret ID. Without it, the servers generate one.",
  flags: [...HTTP_FLAGS, FORMAT],
  async run(io, flags, args) {
    if (args.length > 1) return fail(io, 'This command takes up to one argument')
    return runWithAgent(io, flags, async ({ acl }) => {
      const [source] = args
      const secret =
        source === undefined ? '' : await withContext('Error reading provided token', readSecret(io, source))
      return showToken(io, flags, await withContext('Failed ACL bootstrapping', acl.bootstrap({ secret })))
    })
  },
})

/** Reads the secret from a file or stdin. It is never an argument, which other users could see in the process list. */
async function readSecret(io: Io, source: string): Promise<string> {
  if (source === '') throw new CommandError("Failed to load data: must specify a file path or '-' for stdin")
  return readTextArgument(io, source === '-' ? source : `@${source}`).trim()
}

/** Maps the command's token types to the names in the agent API. */
const AGENT_TOKENS: Readonly<Record<string, AgentTokenKind>> = {
  default: 'default',
  agent: 'agent',
  recovery: 'agent_recovery',
  replication: 'replication',
  config_file_service_registration: 'config_file_service_registration',
  dns: 'dns',
}

const setAgentToken = command({
  usage: 'consul acl set-agent-token [options] TYPE TOKEN',
  about: `Sets one of the agent's own ACL tokens. The token survives reloads and restarts until the configured token of its type changes, unless acl.enable_token_persistence says otherwise. An empty token and a reload lead back to the configured one. TOKEN may be a literal, @FILE, or - for standard input. The types are:

    default      for requests without a token, and as the fallback for the agent token
    agent        for the agent's internal operations, instead of the default token
    recovery     grants access to the agent API, even when no server is reachable
    replication  for replicating tokens, policies and roles from the primary datacenter
    config_file_service_registration
                 for registering services and checks defined in configuration files
    dns          for DNS queries, instead of the default token`,
  flags: HTTP_FLAGS,
  async run(io, flags, args) {
    const [type = '', token = ''] = args
    const problem = argumentError(args)
    if (problem !== undefined) return fail(io, `Error! ${problem}`)
    let secret: string
    try {
      secret = readTokenArgument(io, token)
    } catch (error) {
      return fail(io, `Error! ${messageOf(error)}`)
    }
    return runWithAgent(io, flags, async ({ agent }) => {
      const kind = Object.hasOwn(AGENT_TOKENS, type) ? AGENT_TOKENS[type] : undefined
      if (kind === undefined) throw new CommandError('Unknown token type')
      await withContext(`Failed to set ACL token ${quoteGo(type)}`, agent.setToken(kind, secret))
      io.out(`ACL token ${quoteGo(type)} set successfully`)
      return 0
    })
  },
})

function argumentError(args: readonly string[]): string | undefined {
  if (args.length === 0) return 'Missing TYPE and TOKEN arguments'
  if (args.length === 1) return `Missing ${Object.hasOwn(AGENT_TOKENS, args[0]!) ? 'TOKEN' : 'TYPE'} argument`
  return args.length === 2 ? undefined : `Too many arguments: expected 2 got ${args.length}`
}

const REMOVED_NOTICE =
  'Legacy ACL rules (before Consul 1.4) were removed in Consul 1.11 and cannot be translated by this version. Translate them with the older version before upgrading.'

const translateRules: Command = {
  usage: 'consul acl translate-rules',
  about: REMOVED_NOTICE,
  flags: [],
  async run(io) {
    return fail(io, REMOVED_NOTICE)
  },
}

export const commands = {
  acl: group(
    'consul acl <subcommand> [options] [args]',
    `Manages the ACL system: tokens, policies, roles, auth methods and binding rules.

Create the first token of a new cluster:

    $ consul acl bootstrap

List the policies, or create a token with one of them:

    $ consul acl policy list
    $ consul acl token create -description="web front" -policy-name=web

Each subcommand has its own help.`,
  ),
  'acl bootstrap': bootstrap,
  'acl translate-rules': translateRules,
  'acl set-agent-token': setAgentToken,
}
