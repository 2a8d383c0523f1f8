/** `consul kv replicate`: declares, removes and lists the prefixes that all datacenters copy from the primary. */
import { ApiError, type Consul, type KVReplication } from '../../api/index.ts'
import { messageOf } from '../../base/message-of.ts'
import { columnize } from '../columns.ts'
import { command, type Io } from '../command.ts'
import { boolFlag } from '../flag-kinds.ts'
import { ALL_HTTP_FLAGS } from '../http-flags.ts'
import { counted, escapeText, showKey } from '../kv/display.ts'
import { keyArgument, withHistory } from '../kv/history-command.ts'
import { CONFLICT_REASONS, showLag } from '../kv/replication.ts'
import { warnOfOtherPrimaries } from '../other-primaries.ts'

/** A datacenter that is lost must not delay the list of the others for long. */
const OTHER_DATACENTER_MS = 5000

const replicate = command({
  usage: 'consul kv replicate [options] [PREFIX]',
  about: `Copies the keys with a prefix from the primary datacenter to all others, and keeps the copies current. They can be read while the primary is lost, and are written only in the primary.

    $ consul kv replicate config/

Declaring a prefix deletes nothing: a datacenter that has other keys there does not copy until they are resolved. List the prefixes with their state and lag in every datacenter, or with -datacenter in one:

    $ consul kv replicate

Stop copying. The copies stay, as ordinary keys:

    $ consul kv replicate -remove config/

Declaring and removing need operator:write, and declaring also read access to all of the prefix.`,
  flags: [...ALL_HTTP_FLAGS, boolFlag('remove', 'Remove the declaration of the prefix.')],
  run: (io, flags, args) =>
    withHistory(io, flags, async (consul) => {
      if (args.length === 0 && !flags.remove) return list(io, consul, flags.datacenter)
      if (!args[0]) throw new Error('Missing PREFIX argument')
      const prefix = keyArgument(args, true)
      if (!flags.remove) {
        await consul.kvReplication.set(prefix)
        io.out(`Success! Replicating prefix: ${showKey(prefix)}`)
        return warnOfOtherPrimaries(io, consul)
      }
      if (!(await consul.kvReplication.delete(prefix))) throw new Error(`Prefix ${showKey(prefix)} is not replicated`)
      io.out(`Success! No longer replicating prefix: ${showKey(prefix)}`)
    }),
})

type Row = KVReplication & { datacenter: string }

async function list(io: Io, consul: Consul, only: string | undefined): Promise<void> {
  const names = only ? [only] : (await consul.catalog.datacenters()).sort()
  const options = names.length > 1 ? { timeoutMs: OTHER_DATACENTER_MS } : {}
  const replies = await Promise.allSettled(
    names.map((datacenter) => consul.kvReplication.list({ ...options, datacenter })),
  )
  const [first] = replies
  if (first?.status === 'rejected' && replies.every(({ status }) => status === 'rejected')) throw first.reason
  const rows = replies
    .flatMap((reply, at) =>
      reply.status === 'fulfilled' ? reply.value.value.map((each): Row => ({ ...each, datacenter: names[at]! })) : [],
    )
    .sort((a, b) => (a.Prefix === b.Prefix ? 0 : a.Prefix < b.Prefix ? -1 : 1))
  if (rows.length === 0) io.err('No prefix is replicated.')
  else {
    const cells = rows.map((row) => [showKey(row.Prefix), escapeText(row.datacenter), row.State, showLag(row)])
    io.out(columnize([['Prefix', 'Datacenter', 'State', 'Lag'], ...cells]))
  }
  for (const note of rows.flatMap(notesOn)) io.out(`\n${note}`)
  const declared = new Set(rows.filter(({ State }) => State === 'source').map(({ Prefix }) => Prefix))
  for (const [at, reply] of replies.entries()) {
    if (reply.status === 'fulfilled') {
      const missing = declared.difference(new Set(reply.value.value.map(({ Prefix }) => Prefix)))
      const cause = 'If that lasts, check its link to the primary, and that its replication token has acl:write.'
      for (const prefix of missing)
        io.err(`Warning: ${escapeText(names[at]!)} does not have the declaration of ${showKey(prefix)} yet. ${cause}`)
      continue
    }
    const reason = reply.reason instanceof ApiError ? reply.reason.body.trim() : messageOf(reply.reason)
    io.err(escapeText(`Warning: cannot read the state in ${names[at]}: ${reason}`))
  }
}

function notesOn({ Prefix, datacenter, Source, Error: error, ConflictCount, Conflicts, SetAside }: Row): string[] {
  const subject = `${showKey(Prefix)} in ${escapeText(datacenter)}`
  const withKeys = (heading: string, keys: string[], count: number) =>
    [heading, ...keys, ...(keys.length > 0 && count > keys.length ? [`and ${count - keys.length} more`] : [])].join(
      '\n  ',
    )
  const notes = error === '' ? [] : [`${subject}: ${escapeText(error)}`]
  if (ConflictCount > 0) {
    const remedy = `Delete them here, or write the same to ${escapeText(Source)}, and copying starts by itself.`
    const keys = Conflicts.map(({ Key, Reason }) => `${showKey(Key)} ${CONFLICT_REASONS[Reason]}`)
    const heading = `${subject} is not copied because of ${counted(ConflictCount, 'key')}. ${remedy}`
    notes.push(withKeys(heading, keys, ConflictCount))
  }
  for (const { Time, Count, Keys, Server, File } of SetAside) {
    const place = File && ` To read them, run "consul snapshot serve ${File}" on ${Server}.`
    const heading = `${subject} had ${counted(Count, 'key')} replaced and set aside at ${Time}.${escapeText(place)}`
    notes.push(withKeys(heading, Keys.map(showKey), Count))
  }
  return notes
}

export const commands = { 'kv replicate': replicate }
