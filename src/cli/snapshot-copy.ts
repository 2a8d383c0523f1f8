/** The flag `-copy` of `consul snapshot restore`, and the warning or question about what a restore without it takes over. */

import { PassThrough } from 'node:stream'
import { isatty } from 'node:tty'
import type { Takeover } from '../agent/raft/copy-archive.ts'
import type { Consul } from '../api/index.ts'
import { ignoreError } from '../base/ignore-error.ts'
import type { Millis } from '../base/text/units.ts'
import { CLUSTER_TAG, DATA_TAG, type IdentityRecord, idsDiffer, parseId } from '../model/cluster/identity.ts'
import { isBackgroundJob, isYes, readAnswer } from './ask.ts'
import type { Io } from './command.ts'
import { boolFlag } from './flag-kinds.ts'

type Archive = AsyncIterable<Uint8Array>
type Tags = Record<string, string>

const MEMBERS_TIMEOUT_MS: Millis = 5_000
/** A script can have a terminal too, as under `ssh -t`, and must not hang. */
const ANSWER_TIMEOUT_MS: Millis = 60_000
/** For reading what the terminal already holds. */
const TYPE_AHEAD_MS: Millis = 250
const LEFT_TO_SERVERS = 'the servers judge the archive, and the warning only adds advice'

export const COPY_FLAG = boolFlag(
  'copy',
  "Restore a copy that is a cluster of its own, as for a test: it has the data and the ACL tokens, but not the original's data ID, peerings, mesh CA, federation or enrolled machines.",
)

export interface Confirmation {
  /** Reads the archive from its start, so that nothing is sent before the answer. */
  reopen(): Promise<Archive>
  /** @returns undefined if nobody answers */
  ask(question: string): Promise<string | undefined>
}

/** @returns undefined unless it runs in the foreground of a terminal, and the archive can be read again */
export function confirmationAt(io: Io, reopen: Confirmation['reopen'] | undefined): Confirmation | undefined {
  if (reopen === undefined || !io.isTerminal || io.status === undefined || !isatty(0) || isBackgroundJob())
    return undefined
  async function ask(question: string): Promise<string | undefined> {
    const typedAhead = await readAnswer(TYPE_AHEAD_MS)
    io.outBytes(Buffer.from(question))
    // Input that has ended before the question is that of a script with a pseudo-terminal, and not a person's Ctrl-D.
    return typedAhead || (process.stdin.readableEnded ? undefined : readAnswer(ANSWER_TIMEOUT_MS))
  }
  return { reopen, ask }
}

/** The archive to send to the servers. It reads the given one only once. @throws Error if the user declines */
export async function archiveToRestore(
  io: Pick<Io, 'err'>,
  consul: Consul,
  flags: { copy?: boolean | undefined; datacenter?: string | undefined },
  archive: Archive,
  confirmation?: Confirmation,
): Promise<Archive> {
  const { copyOfArchive, takeoverOfArchive } = await import('../agent/raft/copy-archive.ts')
  if (flags.copy) return copyOfArchive(archive)

  /** @returns whether it has warned */
  async function warn(chunks: Archive): Promise<boolean> {
    const takeover = await takeoverOfArchive(chunks)
    if (takeover.parts.length === 0) return false
    const servers = await serverTags(consul, flags.datacenter).catch(() => [])
    if (servers.some((tags) => belongsTo(takeover.from, tags))) return false
    warnOfTakeover(io, takeover, servers.length > 0)
    return true
  }

  if (confirmation === undefined) return observed(archive, warn)
  if (await warn(await confirmation.reopen()).catch(ignoreError(LEFT_TO_SERVERS))) await confirm(io, confirmation)
  return archive
}

async function confirm(io: Pick<Io, 'err'>, { ask }: Confirmation): Promise<void> {
  const answer = await ask(`Take these over? Without an answer, it goes on in ${ANSWER_TIMEOUT_MS / 1000} s. [y/N] `)
  if (answer !== undefined && !isYes(answer)) throw new Error('not confirmed, so nothing was restored')
  io.err(answer === undefined ? '\nNo answer: taking over.' : 'Taking over.')
}

/** @param isCertain false if the servers of this cluster are unknown */
function warnOfTakeover(io: Pick<Io, 'err'>, { from, parts }: Takeover, isCertain: boolean): void {
  const origin = `the snapshot is from another cluster${from.ClusterID === '' ? '' : ` (${from.ClusterID})`}`
  io.err(`Warning: ${isCertain ? `${origin}, so` : `if ${origin},`} this cluster takes over:`)
  for (const part of parts) io.err(`  - ${part}`)
  io.err('A recovery or a migration needs that. If the original stays in use, restore again with -copy.')
}

async function serverTags({ agent, operator }: Consul, datacenter = ''): Promise<Tags[]> {
  const signal = AbortSignal.timeout(MEMBERS_TIMEOUT_MS)
  const members = await agent.members({ signal })
  const all = members.map(({ Tags }) => Tags ?? {})
  const servers = all.filter(({ role, dc }) => role === 'consul' && (datacenter === '' || dc === datacenter))
  if (servers.length > 0 || datacenter === '') return servers
  return (await operator.raftServers({ datacenter, signal })).map(({ ID }) => ({ id: ID }))
}

function belongsTo({ ClusterID, DataID, Servers }: IdentityRecord, server: Tags): boolean {
  const clusterId = parseId(server[CLUSTER_TAG])
  if (idsDiffer(DataID, parseId(server[DATA_TAG]))) return false
  return ClusterID !== '' && clusterId !== '' ? ClusterID === clusterId : Servers.includes(server.id ?? '')
}

/**
 * Passes the chunks on, and holds the last one back until the observer has finished. The observer's failure is ignored:
 * validation is left to the servers.
 */
async function* observed(archive: Archive, observe: (chunks: Archive) => Promise<unknown>): Archive {
  const branch = new PassThrough()
  let resume = () => {}
  branch.on('drain', () => resume()).on('close', () => resume())
  const finished = observe(branch)
    .catch(ignoreError(LEFT_TO_SERVERS))
    .then(() => branch.destroy())
  try {
    let held: Uint8Array | undefined
    for await (const chunk of archive) {
      if (held !== undefined) yield held
      held = chunk
      if (branch.destroyed || branch.write(chunk)) continue
      await new Promise<void>((done) => {
        resume = done
      })
    }
    branch.end()
    await finished
    if (held !== undefined) yield held
  } finally {
    branch.destroy()
  }
}
