/** `consul acl token rotate`: creates a token's successor, and ends the token after a grace period. A Proconsul extension. */
import { quoteGo } from '../../base/go/quote.ts'
import { runWithAgent, withContext } from '../acl/errors.ts'
import { tokenAccessor } from '../acl/ids.ts'
import { formatGoTime } from '../acl/lines.ts'
import { TOKEN_META } from '../acl/token-flags.ts'
import { showToken } from '../acl/token-text.ts'
import { reportTokenUse } from '../acl/token-use.ts'
import { command, fail } from '../command.ts'
import { durationFlag, FORMAT, formatProblem, stringFlag } from '../flag-kinds.ts'
import { ALL_HTTP_FLAGS } from '../http-flags.ts'

export const commands = {
  'acl token rotate': command({
    usage: 'consul acl token rotate [options] -accessor-id TOKEN -grace DURATION',
    about: `Creates a token with the same grants, scope and lifetime as an existing one, and prints it. The existing token stays valid for the grace period, and then expires. Standard error says when, and who still uses it.

    $ consul acl token rotate -accessor-id=986193 -grace=24h`,
    flags: [
      ...ALL_HTTP_FLAGS,
      FORMAT,
      TOKEN_META,
      stringFlag('accessor-id', 'Accessor ID of the token to rotate. A unique prefix is accepted.'),
      durationFlag('grace', 'How long that token stays valid. With 0s it ends at once. Required.'),
    ],
    async run(io, flags) {
      const { 'accessor-id': prefix, grace } = flags
      if (!prefix) return fail(io, 'Must specify the -accessor-id parameter')
      if (grace === undefined) return fail(io, 'Must specify how long the token stays valid, such as -grace=24h')
      if (grace < 0) return fail(io, '-grace is in the past: it must be 0s or more')
      // The successor's secret is shown only once to a team.
      const problem = formatProblem(flags.format)
      if (problem !== undefined) return fail(io, problem)
      return runWithAgent(io, flags, async (consul) => {
        const accessor = await withContext('Error determining token ID', tokenAccessor(consul, prefix))
        await reportTokenUse(io, consul, accessor)
        const rotation = consul.acl.tokens.rotate(accessor, `${BigInt(grace)}ns`)
        const { GraceEndTime, ...successor } = await withContext(`Error rotating token ${quoteGo(accessor)}`, rotation)
        const code = showToken(io, flags, successor)
        io.err(`Token ${quoteGo(accessor)} ends at ${formatGoTime(GraceEndTime)}.`)
        if (successor.ExpirationTime) io.err(`Its successor expires at ${formatGoTime(successor.ExpirationTime)}.`)
        io.err('Register its instances again, unless they send heartbeats to an agent of this release.')
        return code
      })
    },
  }),
}
