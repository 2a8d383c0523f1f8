/** `consul acl token list -not-seen`: selects the tokens that are candidates for deletion. */
import type { AclTokenListed } from '../../api/endpoints/acl.ts'
import type { Consul } from '../../api/index.ts'
import type { Millis } from '../../base/text/units.ts'
import type { Io } from '../command-types.ts'
import { counted, escapeText } from '../kv/display.ts'
import { CommandError, withContext } from './errors.ts'
import { explainNoRecord, gapText, toSeconds } from './use-text.ts'

/**
 * Prints what the record could not see to standard error.
 * @throws CommandError if the record is shorter than the duration
 */
export async function tokensNotSeen(
  io: Io,
  consul: Consul,
  tokens: AclTokenListed[],
  forMs: Millis,
): Promise<(AclTokenListed & { NotSeenSince: string })[]> {
  const read = consul.callers.tokensNotSeen(`${forMs}ms`).catch(explainNoRecord)
  const { Tokens, Undecided, Since, Gaps } = await withContext('Failed to read the record of use', read)
  if (Tokens.length === 0 && Date.parse(Since) > Date.now() - forMs) {
    const reason = `the record of use begins at ${toSeconds(Since)}, so it cannot tell yet. Give a shorter -not-seen`
    throw new CommandError(`Failed to list the tokens that were not seen: ${reason}`)
  }
  for (const gap of Gaps) io.err(escapeText(gapText(gap)))
  if (Undecided > 0) io.err(`Left out: ${counted(Undecided, 'global token')}, which another datacenter may have seen.`)
  const since = new Map(Tokens.map(({ AccessorID, NotSeenSince }) => [AccessorID, NotSeenSince]))
  return tokens.flatMap((token) => {
    const NotSeenSince = since.get(token.AccessorID)
    return NotSeenSince === undefined ? [] : { ...token, NotSeenSince }
  })
}
