/** `consul acl token`: manages ACL tokens. The `update` subcommand is in acl-token-update.ts. */

import { quoteGo } from '../../base/go/quote.ts'
import { parseAge } from '../../base/time/age.ts'
import { CommandError, runWithAgent, withContext } from '../acl/errors.ts'
import { showExpanded } from '../acl/expanded-text.ts'
import { grantFlags, nodeIdentities, policyLinks, roleLinks, serviceIdentities } from '../acl/grants.ts'
import { tokenAccessor } from '../acl/ids.ts'
import { TEMPLATED_FLAGS, templatedPolicies, VAR_FLAG } from '../acl/templated.ts'
import { accessorFlags, accessorFromFlags, ROLE_FLAGS, TOKEN_META } from '../acl/token-flags.ts'
import { showToken, showTokens } from '../acl/token-text.ts'
import { reportTokenUse } from '../acl/token-use.ts'
import { tokensNotSeen } from '../acl/tokens-not-seen.ts'
import { command, fail, group } from '../command.ts'
import { boolFlag, durationFlag, FORMAT, namedFlag, stringFlag } from '../flag-kinds.ts'
import { ALL_HTTP_FLAGS } from '../http-flags.ts'
import { update } from './acl-token-update.ts'

const GRANTS = [...grantFlags('token'), ...ROLE_FLAGS, ...TEMPLATED_FLAGS] as const

const create = command({
  usage: 'consul acl token create [options]',
  about: 'Creates a token with the given policies, roles and identities, and prints it.',
  flags: [
    ...ALL_HTTP_FLAGS,
    ...GRANTS,
    VAR_FLAG,
    FORMAT,
    TOKEN_META,
    stringFlag('accessor', 'Accessor ID of the new token, as a UUID. Generated if omitted.'),
    stringFlag('description', 'Description of the token.'),
    durationFlag('expires-ttl', 'Time until the token expires.'),
    boolFlag('local', 'Create a local token, which is valid only in this datacenter.'),
    stringFlag('name', 'Name of the token.'),
    stringFlag('secret', 'Secret ID of the new token, as a UUID. Generated if omitted.'),
  ],
  async run(io, flags) {
    if (!GRANTS.some(({ name }) => flags[name] !== undefined)) {
      io.err(
        'Cannot create a token without specifying -policy-name, -policy-id, -role-name, -role-id, -service-identity, or -node-identity at least once',
      )
      return 1
    }
    return runWithAgent(io, flags, async (consul) => {
      const { accessor: AccessorID, secret: SecretID, description: Description, local: Local } = flags
      const ttl = flags['expires-ttl'] ?? 0
      const request = {
        AccessorID,
        SecretID,
        Name: flags.name || undefined,
        Description,
        Local,
        ...(ttl > 0 && { ExpirationTTL: `${ttl}ns` }),
        ServiceIdentities: serviceIdentities(flags['service-identity']),
        NodeIdentities: nodeIdentities(flags['node-identity']),
        TemplatedPolicies: templatedPolicies(io, flags['templated-policy'], flags['templated-policy-file'], flags.var),
        Policies: await policyLinks(consul, flags['policy-name'], flags['policy-id']),
        Roles: await roleLinks(consul, flags['role-name'], flags['role-id']),
      }
      return showToken(io, flags, await withContext('Failed to create new token', consul.acl.tokens.create(request)))
    })
  },
})

const clone = command({
  usage: 'consul acl token clone [options]',
  about: 'Creates a token with the same policies, roles and identities as an existing one.',
  flags: [
    ...ALL_HTTP_FLAGS,
    FORMAT,
    stringFlag('description', 'Description of the new token.'),
    ...accessorFlags('clone, or "anonymous"'),
  ],
  async run(io, flags) {
    const prefix = accessorFromFlags(io, flags, 'Cannot update a token without specifying the -accessor-id parameter')
    if (prefix === undefined) return 1
    return runWithAgent(io, flags, async (consul) => {
      const accessor = await withContext('Error determining token Accessor ID', tokenAccessor(consul, prefix))
      const request = flags.description ? { Description: flags.description } : {}
      return showToken(io, flags, await withContext('Error cloning token', consul.acl.tokens.clone(accessor, request)))
    })
  },
})

const list = command({
  usage: 'consul acl token list [options]',
  about: `Lists all tokens, or with -not-seen the candidates for deletion:

    $ consul acl token list -not-seen=2160h`,
  flags: [
    ...ALL_HTTP_FLAGS,
    FORMAT,
    TOKEN_META,
    namedFlag(
      'not-seen',
      'duration',
      'List only the tokens that were neither used nor stored anywhere for this long, such as 2160h or 90d. Standard error names what the record of use could not see.',
    ),
  ],
  async run(io, flags) {
    const age = flags['not-seen']
    const forMs = age === undefined ? undefined : Math.ceil(parseAge(age) ?? 0)
    if (forMs === 0) return fail(io, `Invalid -not-seen ${quoteGo(age!)}: expected a duration such as 2160h or 90d`)
    return runWithAgent(io, flags, async (consul) => {
      const found = consul.acl.tokens.list({ stale: flags.stale })
      const { value: tokens } = await withContext('Failed to retrieve the token list', found)
      return showTokens(io, flags, forMs === undefined ? tokens : await tokensNotSeen(io, consul, tokens, forMs))
    })
  },
})

const read = command({
  usage: 'consul acl token read [options] -accessor-id TOKENID',
  about: 'Shows one token.',
  flags: [
    ...ALL_HTTP_FLAGS,
    FORMAT,
    TOKEN_META,
    ...accessorFlags('show'),
    boolFlag(
      'expanded',
      "Also show the rules of the token's policies, roles and identities. Cannot be combined with -self.",
    ),
    boolFlag('self', 'Show the token that this command runs with.'),
  ],
  async run(io, flags) {
    const { self, expanded, stale } = flags
    const prefix = self ? '' : accessorFromFlags(io, flags, 'Must specify the -accessor-id parameter')
    if (prefix === undefined) return 1
    return runWithAgent(io, flags, async (consul) => {
      const { tokens } = consul.acl
      if (self) {
        if (expanded) throw new CommandError('Cannot use both -expanded and -self. Use -accessor-id to expand a token.')
        return showToken(io, flags, await withContext('Error reading token', tokens.self({ stale })))
      }
      const accessor = await withContext('Error determining token ID', tokenAccessor(consul, prefix))
      const errorPrefix = `Error reading token ${quoteGo(accessor)}`
      return expanded
        ? showExpanded(io, flags, await withContext(errorPrefix, tokens.readExpanded(accessor, { stale })))
        : showToken(io, flags, await withContext(errorPrefix, tokens.read(accessor, { stale })))
    })
  },
})

const remove = command({
  usage: 'consul acl token delete [options] -accessor-id TOKEN',
  about: 'Deletes a token. Standard error says where it is stored and what has used it lately.',
  flags: [...ALL_HTTP_FLAGS, ...accessorFlags('delete')],
  async run(io, flags) {
    const prefix = accessorFromFlags(io, flags, 'Must specify the -accessor-id parameter')
    if (prefix === undefined) return 1
    return runWithAgent(io, flags, async (consul) => {
      const accessor = await withContext('Error determining token ID', tokenAccessor(consul, prefix))
      await reportTokenUse(io, consul, accessor)
      await withContext(`Error deleting token ${quoteGo(accessor)}`, consul.acl.tokens.delete(accessor))
      io.out(`Token ${quoteGo(accessor)} deleted successfully`)
      return 0
    })
  },
})

export const commands = {
  'acl token': group(
    'consul acl token <subcommand> [options] [args]',
    `Manages ACL tokens.

    $ consul acl token create -description="web front" -policy-name=web
    $ consul acl token list
    $ consul acl token read -accessor-id 986193
    $ consul acl token update -accessor-id 986193 -description="web front, east"
    $ consul acl token delete -accessor-id 986193

Each subcommand has its own help.`,
  ),
  'acl token create': create,
  'acl token clone': clone,
  'acl token list': list,
  'acl token read': read,
  'acl token update': update,
  'acl token delete': remove,
}
