/** What `consul cluster rotate` says at the end: whom the rotation has not reached, and what a leak still exposes. */
import type { Confirmation, RotationKind, RotationProgress } from '../../model/cluster/enrollment.ts'
import type { Io } from '../command.ts'
import { listed } from '../terminal.ts'

/** The exit code of a rotation that has ended without another datacenter. */
const INCOMPLETE = 2

export function someOf(names: readonly string[], count = names.length): string {
  return names.join(', ') + (count > names.length ? ` and ${count - names.length} more` : '')
}

/**
 * @param skipped the progress of the last step, if that was forced
 * @returns the exit code
 */
export function reportEnd(
  io: Io,
  kind: RotationKind,
  end: RotationProgress,
  skipped: RotationProgress | undefined,
): number {
  const { Absent = [], AbsentCount = 0, RemovedWithCAKey = [] } = end
  const secret = kind === 'ca' ? 'CA' : 'gossip key'
  const missed = skipped === undefined ? [end] : [skipped, end]
  const names = [...new Set(missed.flatMap(({ Lagging }) => Lagging.map(({ Node }) => Node)))]
  const unreached = someOf(names, Math.max(end.LaggingCount, skipped?.LaggingCount ?? 0))
  if (names.length === 0) io.out(`==> The ${secret} has been replaced.`)
  else io.err(listed(io, `==> The rotation has ended, but these still have the old ${secret}: ${unreached}`))
  if (AbsentCount > 0)
    io.out(
      listed(
        io,
        `    Not running, and so still with the old one: ${someOf(Absent, AbsentCount)}. Remove those that will not return.`,
      ),
    )
  if (kind === 'ca')
    io.out(
      '    Copies of ca.pem still verify the servers, until the old CA expires. Replace them if its key has leaked.',
    )
  if (RemovedWithCAKey.length > 0) {
    const servers = someOf(RemovedWithCAKey)
    io.err(
      listed(
        io,
        `==> Warning: these removed servers have the CA's key, and can get any gossip key with it: ${servers}`,
      ),
    )
    io.err('    To shut them out, run consul cluster rotate -ca, and then consul cluster rotate -gossip.')
  }
  io.out("    Back up a server's configuration directory again.")
  return missed.some(({ LaggingDatacenters }) => LaggingDatacenters?.length) ? INCOMPLETE : 0
}

export function reportConfirmation(io: Io, { Confirmed, Unconfirmed }: Confirmation): void {
  io.out(listed(io, `==> Only these servers get the new key: ${Confirmed.join(', ')}`))
  io.out('    All earlier join tokens for servers are void.')
  if (Unconfirmed.length > 0)
    io.out(listed(io, `    These need consul cluster confirm or remove: ${Unconfirmed.join(', ')}`))
}

export function reportExposure(io: Io, { ExposedTokens }: Confirmation): void {
  io.out('\nAfter the CA, run consul cluster rotate -gossip, and replace those of these tokens that have leaked:\n')
  for (const { AccessorID, Description } of ExposedTokens) io.out(listed(io, `    ${AccessorID}  ${Description}`))
  io.out(
    "\nTo replace a node's tokens, remove it and join it again. Also replace the tokens that you put into its files.",
  )
  io.out('Delete the ACL tokens, join tokens and nodes that you do not know, since the leaked files could create any.')
  io.out("A server's data directory, and any snapshot, has all ACL tokens and the key of the built-in mesh CA.")
}
