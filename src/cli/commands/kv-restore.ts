/** `consul kv restore`, `purge` and `retention`: the commands that use or change the history of the KV store. */

import type { KVRestore, KVRetentionRule } from '../../api/index.ts'
import { maxOf } from '../../base/data/lists.ts'
import { formatGoDuration } from '../../base/go/duration.ts'
import { quoteGo } from '../../base/go/quote.ts'
import { NANOS_PER_MS } from '../../base/text/units.ts'
import { parseAge } from '../../base/time/age.ts'
import { columnize } from '../columns.ts'
import { command } from '../command.ts'
import { boolFlag, intFlag, namedFlag } from '../flag-kinds.ts'
import { ALL_HTTP_FLAGS } from '../http-flags.ts'
import { counted, parseSize, showBytes, showKey } from '../kv/display.ts'
import { exclusionWarnings, readableRules, versionsWarning } from '../kv/exclusions.ts'
import { keyArgument, suggest, withHistory } from '../kv/history-command.ts'
import { parsePoint, pointFlag } from '../kv/point.ts'

/** A dry run lists all the keys that the agent reports. */
const RESTORED_KEYS_SHOWN = 20

const restore = command({
  usage: 'consul kv restore -at=POINT [options] KEY_OR_PREFIX',
  about: `Puts a key back as it was at an earlier point. The restore is a new change, so it can be undone too.

    $ consul kv restore -at=1234 app/config

Use -recurse to restore all keys with a prefix in one atomic step. Keys that were created since are deleted. A prefix whose rule keeps no history is left as it is, with a warning. See first what would change:

    $ consul kv restore -at=10m -recurse -dry-run app/

"consul kv history" shows the index of each change. To undo one, restore to the index before it.`,
  flags: [
    ...ALL_HTTP_FLAGS,
    pointFlag('at', 'The point to restore. Required.'),
    boolFlag('dry-run', 'List the changes without making them.'),
    boolFlag('recurse', 'Restore all keys with the given prefix.'),
  ],
  run: (io, flags, args) =>
    withHistory(io, flags, async ({ kv }) => {
      const { recurse = false, 'dry-run': dryRun = false } = flags
      const key = keyArgument(args, recurse)
      const at = parsePoint(flags.at)
      if (at === undefined) throw new Error('Missing -at. "consul kv history" lists the indexes of a key.')
      const result = await kv.restore(key, { at, recurse, dryRun, skipExcluded: recurse })
      for (const prefix of result.Skipped ?? []) {
        io.err(`Warning: ${showKey(prefix)} is not restored, because its retention rule keeps no history.`)
      }
      const but = result.Skipped === undefined ? '' : ', except where no history is kept'
      const total = result.Created + result.Updated + result.Deleted
      const point = /^\d+$/.test(at) ? `index ${at}` : at
      if (total === 0) {
        io.out(`Nothing to restore: ${showKey(key)} is as it was at ${point}${but}.`)
        if (!recurse && key.endsWith('/')) io.err('Use -recurse to restore the keys under it.')
        return
      }
      const shown = dryRun ? result.Changes : result.Changes.slice(0, RESTORED_KEYS_SHOWN)
      for (const { Action, Key } of shown) io.out(`${Action}  ${showKey(Key)}`)
      if (total > shown.length) io.out(`... and ${total - shown.length} more`)
      const again = (to: string) => suggest(flags, ['restore', `-at=${to}`, ...(recurse ? ['-recurse'] : [])], key)
      if (dryRun) {
        io.out(`Dry run: nothing was written. A restore to ${point} would leave ${tally(result)}.`)
        // A duration would name a later point by the time that the operator repeats it.
        io.err(`To restore: ${again(at)}`)
      } else {
        io.out(`Success! Restored ${showKey(key)} to ${point}${but}: ${tally(result)}.`)
        io.err(`To undo this: ${again(String(result.Index - 1))}`)
      }
    }),
})

function tally({ Created, Updated, Deleted }: KVRestore): string {
  return `${counted(Created, 'key')} created, ${Updated} updated, ${Deleted} deleted`
}

const purge = command({
  usage: 'consul kv purge [options] KEY_OR_PREFIX',
  about: `Permanently removes the earlier versions of a key, for example a leaked secret. The current value stays, so replace or delete it first:

    $ consul kv put app/password @new-password
    $ consul kv purge app/password

The servers' Raft logs and snapshots keep the old values until they are compacted, and saved snapshots keep them.`,
  flags: [...ALL_HTTP_FLAGS, boolFlag('recurse', 'Purge all keys with the given prefix.')],
  run: (io, flags, args) =>
    withHistory(io, flags, async ({ kv }) => {
      const { recurse = false } = flags
      const key = keyArgument(args, recurse)
      const count = await kv.purge(key, { recurse })
      io.out(
        `Success! Purged ${counted(count, 'earlier version')} of ${recurse ? 'keys with prefix' : 'key'}: ${showKey(key)}`,
      )
      if (!recurse && key.endsWith('/')) io.err('The keys under it were not purged: use -recurse for that.')
    }),
})

const retention = command({
  usage: 'consul kv retention [options] [PREFIX]',
  about: `Shows or sets how much history is kept. Without a rule, a key has none. The rule with the longest prefix applies.

List the rules and their usage:

    $ consul kv retention

Set the rule for a prefix, or with / for the whole store. It replaces all limits of an earlier rule for that prefix:

    $ consul kv retention -age=30d -bytes=1GiB app/

Keep no history under one prefix, or remove a rule:

    $ consul kv retention -versions=1 app/secrets/
    $ consul kv retention -delete app/

A restore of app/ then leaves app/secrets/ as it is. With -versions, a tree can be restored only as far back as its busiest key.`,
  flags: [
    ...ALL_HTTP_FLAGS,
    namedFlag('age', 'duration', 'How long a version is kept after it was replaced, such as 12h or 30d.'),
    namedFlag('bytes', 'size', 'Total size of the earlier versions, such as 500MB or 1GiB. The default is 256MiB.'),
    boolFlag('delete', 'Remove the rule for the prefix.'),
    intFlag('versions', 'Number of versions per key, including the current one.'),
  ],
  run: (io, flags, args) =>
    withHistory(io, flags, async ({ kv }) => {
      const ageMs = parsed('age', flags.age, parseAge, '12h or 30d')
      const bytes = parsed('bytes', flags.bytes, parseSize, '500MB or 1GiB')
      const limits = { versions: flags.versions, ageMs, bytes }
      const sets = Object.values(limits).some((limit) => limit !== undefined)
      if (sets && flags.delete) throw new Error('Cannot specify -delete with -versions, -age or -bytes')
      const prefix = !args[0] && args.length <= 1 && !sets && !flags.delete ? '' : keyArgument(args, true)
      const name = prefix === '' ? 'all keys' : `prefix: ${showKey(prefix)}`
      if (sets) {
        await kv.retention.set(prefix, limits)
        io.out(`Success! Set the retention for ${name}`)
        if ((flags.versions ?? 0) > 1) io.err(versionsWarning(prefix, flags.versions!))
        const rules = await readableRules(kv)
        for (const line of exclusionWarnings(
          rules,
          rules.find(({ Prefix }) => Prefix === prefix),
        ))
          io.err(line)
        return
      }
      if (flags.delete) {
        if (!(await kv.retention.delete(prefix))) throw new Error(`No retention rule exists for ${name}`)
        return io.out(`Success! Deleted the retention rule for ${name}`)
      }
      const rules = rulesFor(prefix, (await kv.retention.list({ stale: flags.stale })).value)
      if (rules.length > 0) io.out(ruleTable(rules))
      else io.err(`No history is kept. To keep some: ${suggest(flags, ['retention', '-age=30d'], prefix)}`)
      for (const line of exclusionWarnings(rules)) io.err(line)
    }),
})

function parsed(flag: string, text: string | undefined, parse: (text: string) => number | undefined, examples: string) {
  if (text === undefined) return undefined
  const value = parse(text)
  if (value === undefined) throw new Error(`Invalid -${flag} ${quoteGo(text)}: expected a value such as ${examples}`)
  return value
}

/** The rules that apply to some key with the prefix. */
function rulesFor(prefix: string, rules: readonly KVRetentionRule[]): KVRetentionRule[] {
  const above = rules.filter(({ Prefix }) => prefix.startsWith(Prefix))
  const longest = maxOf(above.map(({ Prefix }) => Prefix.length))
  return rules.filter(
    (rule) => rule.Prefix.startsWith(prefix) || (above.includes(rule) && rule.Prefix.length === longest),
  )
}

function ruleTable(rules: readonly KVRetentionRule[]): string {
  const rows = rules.map((rule) => [
    rule.Prefix === '' ? '(all keys)' : showKey(rule.Prefix),
    String(rule.Versions || '-'),
    rule.AgeMs === 0 ? '-' : formatGoDuration(rule.AgeMs * NANOS_PER_MS),
    showBytes(rule.Bytes),
    `${showBytes(rule.UsedBytes)} in ${counted(rule.UsedVersions, 'version')}`,
    `${rule.OldestIndex}${rule.OldestTime === null ? '' : ` (${rule.OldestTime})`}`,
  ])
  return columnize([['Prefix', 'Versions', 'Age', 'Bytes', 'Used', 'Oldest Index'], ...rows])
}

export const commands = { 'kv restore': restore, 'kv purge': purge, 'kv retention': retention }
