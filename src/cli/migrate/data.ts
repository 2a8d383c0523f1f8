/** What `consul migrate data` says while it works, and at the end. */
import type { Progress, Takeover } from '../../agent/takeover/takeover.ts'

/** Small directories are done before that. */
const EVERY_MS = 2000
const MEGABYTE = 1 << 20

/** @returns what is told of each step, and says so now and then */
export function progressLines(say: (line: string) => void, now: () => number): (progress: Progress) => void {
  let last = now()
  return ({ part, done, all }) => {
    if (now() - last < EVERY_MS) return
    last = now()
    const megabytes = (bytes: number) => Math.round(bytes / MEGABYTE)
    say(
      part === 'state'
        ? `  ${megabytes(done)} of ${megabytes(all)} MB of the snapshot`
        : `  ${done} of ${all} entries of the Raft log`,
    )
  }
}

const some = (count: number, one: string) => `${count} ${one}${count === 1 ? '' : 's'}`

export function takenOver({ state, registrations, files, left }: Takeover, from: string, to: string): string {
  const { counts, unreadable } = registrations
  const rows = [
    ['state', state === undefined ? 'none: it was a client agent' : toldState(state)],
    ['registered', `${some(counts.services, 'service')} and ${some(counts.checks, 'check')} of this node`],
    ['files', files.join(', ')],
    ...unreadable.map(({ name, why }) => ['left out', `${name}, which cannot be read: ${why}`]),
    ...left.map((name) => ['left out', `${name}, which Proconsul has no use for`]),
  ]
  // What a server has acknowledged since is not in the old directory, nor for whom it voted.
  const wayBack =
    state === undefined
      ? ''
      : ' Once Proconsul has run, go back to it only with all servers at once, to the state of now; to change one alone, let it leave and start Consul on a new directory, keeping the old ones.'
  const width = Math.max(...rows.map(([what]) => what!.length))
  return `Took over ${from}:
${rows.map(([what, says]) => `  ${what!.padEnd(width)}  ${says}`).join('\n')}

Proconsul can start with data_dir = ${JSON.stringify(to)} now. ${from} is as it was.${wayBack}`
}

function toldState({ last, snapshot, entries }: NonNullable<Takeover['state']>): string {
  const log = `${some(entries, 'entry').replace('entrys', 'entries')} of the Raft log`
  return `up to index ${last}: ${snapshot === 0 ? log : `the snapshot of index ${snapshot}, and ${log}`}`
}
